# shellcheck shell=bash
# Set-up that .ci/run and .ci/nightly share. A skipped test fails either of them unless .ci/expected-skips lists it.

export TEST_EXPECTED_SKIPS="${TEST_EXPECTED_SKIPS-$PWD/.ci/expected-skips}"
export PATH="$PATH:/usr/sbin:/usr/local/sbin"
# Time limit for one apt-get run, including downloads and retries.
APT_SECONDS="${FLOTILLA_CI_APT_SECONDS:-240}"

# Columns: program, variable with its path (a preset value wins), Debian package. The Debian release fixes the versions.
PROGRAMS=(
  'nats-server NATS_SERVER_BIN nats-server'
  'python3 PYTHON_BIN python3'
  'curl CURL_BIN curl'
  'strace STRACE_BIN strace'
)

scratch="$(mktemp -d)"
# Wait for background installs on failure too, so that apt releases its lock.
trap 'wait; rm -rf "$scratch"' EXIT

say() { printf '\n== [%d s] %s\n' "$SECONDS" "$*"; }

run_tests() { node dist-test/tools/dev/test-runner/main.js "$@"; }

as_root() {
  if [ "$(id -u)" -eq 0 ]; then
    "$@"
  elif command -v sudo >/dev/null && sudo -n true 2>/dev/null; then
    sudo -n "$@"
  else
    return 1
  fi
}

# A stalled mirror, a held lock or a prompt must not block the build.
apt() {
  as_root env DEBIAN_FRONTEND=noninteractive timeout --kill-after=10 "$APT_SECONDS" \
    apt-get -q -o DPkg::Lock::Timeout=60 -o Acquire::Retries=1 -o Acquire::http::Timeout=20 -o Acquire::https::Timeout=20 "$@" </dev/null
}

# path_of PROGRAM VARIABLE: prints nothing for a program that is missing.
path_of() { echo "${!2:-$(command -v "$1" || true)}"; }

# Never fails, so that the other tests run before a missing program is reported as a skip.
install_programs() {
  local row what variable package missing=()
  for row in "${PROGRAMS[@]}"; do
    read -r what variable package <<<"$row"
    [ -n "$(path_of "$what" "$variable")" ] || missing+=("$package")
  done
  if [ "${#missing[@]}" -eq 0 ] || ! command -v apt-get >/dev/null; then return 0; fi
  apt update || echo 'apt-get update failed or took too long: using the existing package lists'
  if apt install -y --no-install-recommends "${missing[@]}"; then return 0; fi
  # Retry individually, so that one unavailable package does not block the others.
  for package in "${missing[@]}"; do
    apt install -y --no-install-recommends "$package" || echo "apt-get could not install $package within $APT_SECONDS s"
  done
}

export_programs() {
  local row what variable found
  for row in "${PROGRAMS[@]}"; do
    read -r what variable _ <<<"$row"
    found="$(path_of "$what" "$variable")"
    if [ -z "$found" ]; then
      echo "$what is missing: its tests will be skipped"
      continue
    fi
    export "$variable=$found"
    echo "$what: $found ($(timeout 20 "$found" --version 2>&1 | head -n 1 || true))"
  done
}

# install_packages FOLDER VARIABLE: installs the locked packages of .ci/packages/FOLDER outside the repository. They are
# too large for devDependencies, and the legacy RocksDB binding is used only where rocksdb-native cannot be resolved.
install_packages() {
  cp -r ".ci/packages/$1" "$scratch/$1"
  (cd "$scratch/$1" && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error)
  export "$2=$scratch/$1"
}

install_and_build() {
  say "npm ci: node $(node --version), npm $(npm --version), $(git rev-parse --short HEAD 2>/dev/null || echo 'no commit')"
  npm ci --no-audit --no-fund
  install_packages legacy-rocksdb FLOTILLA_ROCKSDB_DIR
  install_packages keyv FLOTILLA_KEYV_DIR
}
