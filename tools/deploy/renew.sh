#!/bin/sh
# Installs the certificate of a folder from `flotilla cluster renew`, without a restart. Run it as root on that host.
set -eu
cd "$(dirname "$0")"
fail() { echo "error: $1; nothing was installed" >&2; exit 1; }

[ "$(id -u)" = 0 ] || fail 'this script must run as root'
for file in ca.crt tls.crt tls.key server-name check-certificates.mjs; do [ -f "$file" ] || fail "$PWD/$file is missing"; done
# Another host's certificate would make this one unreachable.
grep -qxF "server_name: \"$(cat server-name)\"" /etc/flotilla/nats.conf || fail "this host is not $(cat server-name)"
problem=$(node check-certificates.mjs /etc/flotilla)
[ -z "$problem" ] || fail "$problem"

# The previous files remain, with the suffix .old, also if the script is repeated.
replace() { cmp -s "$1" "/etc/flotilla/$1" || install -b -S .old -m "$2" -o flotilla -g flotilla "$1" /etc/flotilla; }
replace tls.key 600
replace tls.crt 644
replace ca.crt 644

# A service whose certificate has expired may have failed and used up its start limit. One that was stopped stays so.
for unit in flotilla-nats.service flotilla.service; do
  case $(systemctl is-active "$unit" || true) in
    inactive | deactivating) echo "$unit is stopped, and was not started" ;;
    *)
      systemctl reset-failed "$unit"
      systemctl reload-or-restart "$unit"
      ;;
  esac
done
