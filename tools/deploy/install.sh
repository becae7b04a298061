#!/bin/sh
# Installs and starts the store and the NATS server of a folder from `flotilla cluster`. Run it as root on that host.
set -eu
cd "$(dirname "$0")"
fail() { echo "error: $1; nothing was installed" >&2; exit 1; }
settings='flotilla.yaml nats.conf ca.crt tls.crt tls.key'
units='flotilla-nats.service flotilla.service'
systemd_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin

[ "$(id -u)" = 0 ] || fail 'this script must run as root'
[ -x /usr/bin/flotilla ] || fail '/usr/bin/flotilla is missing: npm install --global --prefix /usr ./flotilla-*.tgz'
(PATH=$systemd_path && command -v nats-server >/dev/null) || fail "nats-server is not in systemd's search path, $systemd_path"
for file in $settings $units check-certificates.mjs; do [ -f "$file" ] || fail "$PWD/$file is missing"; done
problem=$(node check-certificates.mjs)
[ -z "$problem" ] || fail "$problem"
# An identical file is accepted, so that an interrupted installation can be repeated.
refuse_other() { [ ! -e "$2/$1" ] || cmp -s "$1" "$2/$1" || fail "$2/$1 already exists"; }
for file in $settings; do refuse_other "$file" /etc/flotilla; done
for file in $units; do refuse_other "$file" /etc/systemd/system; done

id flotilla >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/flotilla --shell /usr/sbin/nologin flotilla
install -d -m 755 /etc/flotilla
install -m 600 -o flotilla -g flotilla $settings /etc/flotilla
chmod 644 /etc/flotilla/ca.crt /etc/flotilla/tls.crt
[ -e /etc/flotilla/environment ] || install -m 600 /dev/null /etc/flotilla/environment
install -m 644 $units /etc/systemd/system
systemctl daemon-reload
systemctl enable --now $units
