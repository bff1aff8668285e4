# shellcheck shell=bash
# Shared by the CI scripts: timed steps, background steps, and installing tools. Source it from the root of the repository.

# Downloaded tools and builds that are kept between runs.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/hourmark
# Removed when the script exits.
scratch=$(mktemp -d)
# The process group of each running background step, by name.
declare -A background=()
export PATH=$PATH:/usr/sbin:/sbin
trap clean_up EXIT

fail() {
  echo "error: $*" >&2
  exit 1
}

# step NAME COMMAND...: runs a command and records its duration.
step() {
  local name=$1 started=$SECONDS
  shift
  printf '\n== %s\n' "$name"
  "$@"
  printf '%5d s  %s\n' "$((SECONDS - started))" "$name" | tee -a "$scratch/times"
}

# start NAME COMMAND...: runs a step in the background. Its output is held until `finish NAME`.
start() {
  # Job control gives the step its own process group, so that it can be stopped together with its children.
  set -m
  step "$@" </dev/null >"$scratch/$1.log" 2>&1 &
  background[$1]=$!
  set +m
}

# finish NAME: waits for a background step, prints its output, and exits if the step failed.
finish() {
  local status=0
  wait "${background[$1]}" || status=$?
  cat "$scratch/$1.log"
  [ "$status" = 0 ] || fail "step \"$1\" failed with status $status"
  unset "background[$1]"
}

clean_up() {
  local group name
  for group in "${background[@]}"; do
    kill -- "-$group" 2>/dev/null || true
  done
  wait
  for name in "${!background[@]}"; do
    printf '\n== last output of the background step %s\n' "$name"
    tail -n 20 "$scratch/$name.log"
  done
  if [ -f "$scratch/times" ]; then
    printf '\n== completed steps of %s\n' "$0"
    cat "$scratch/times"
    printf '%5d s  elapsed\n' "$SECONDS"
  fi
  rm -rf "$scratch"
}

# require PROGRAM:PACKAGE...: installs the Debian package of each missing program, or fails with the list of packages.
require() {
  local pair packages=()
  for pair in "$@"; do
    command -v "${pair%:*}" >/dev/null || packages+=("${pair#*:}")
  done
  [ ${#packages[@]} = 0 ] || install_packages "${packages[@]}"
}

# require_toolchains NAME...: fails unless each of go, java, maven, node and python is new enough. Debian's packages are too old.
require_toolchains() {
  local name wanted found command
  for name in "$@"; do
    case $name in
      go) wanted=1.27 command=(go version) ;;
      java) wanted=25 command=(javac -version) ;;
      maven) wanted=3.10 command=(mvn --version) ;;
      node) wanted=26 command=(node --version) ;;
      python) wanted=$(<.python-version) command=(python3 --version) ;;
    esac
    found=$("${command[@]}" 2>/dev/null | grep -oE '[0-9][0-9.]+' | sed -n 1p) || found=''
    printf '%s\n' "$wanted" "$found" | sort --version-sort --check=quiet || fail "install $name $wanted or newer (found: ${found:-none})"
  done
}

install_packages() {
  update_package_lists "$@"
  (
    # An interrupted dpkg needs manual repair, so it finishes even if another step fails.
    trap '' TERM
    DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends -o DPkg::Lock::Timeout=300 "$@" >/dev/null
  )
}

# update_package_lists PACKAGE...: prepares apt, or fails and tells the user to install these packages.
update_package_lists() {
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    fail "install these Debian packages or their equivalents, or run as root on Debian: $*"
  fi
  apt-get update -qq
}

# python_environment DIRECTORY PIP_ARGUMENT...: creates a virtual environment and installs packages into it.
python_environment() {
  local directory=$1
  shift
  require_toolchains python
  # The cache may hold an environment of another Python.
  if [ ! -x "$directory/bin/pip" ] || [ "$("$directory/bin/python" --version)" != "$(python3 --version)" ]; then
    python3 -m venv --clear "$directory"
  fi
  "$directory/bin/pip" install --quiet --disable-pip-version-check "$@"
}

# Checks the toolchain and sets CARGO_TARGET_DIR to an absolute path.
prepare_cargo() {
  command -v cargo >/dev/null || fail "cargo is missing: install Rust from https://rustup.rs"
  require cc:build-essential git:git
  cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt || fail "install rustfmt"
  cargo clippy --version >/dev/null 2>&1 || rustup component add clippy || fail "install clippy"

  # CI starts from a fresh clone, so it builds in the cache to keep the dependencies. A developer's run reuses `target`.
  local default=target
  [ -z "${CI:-}" ] || default=$cache/build
  CARGO_TARGET_DIR=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-$default}")
  export CARGO_TARGET_DIR

  # Cargo compares modification times, so it could mistake the build of another checkout for a build of this one.
  local owner=$CARGO_TARGET_DIR/checkout
  if [ -f "$owner" ] && [ "$(<"$owner")" != "$PWD" ]; then
    git ls-files -z | xargs -0 touch --no-create
  fi
  mkdir -p "$CARGO_TARGET_DIR"
  echo "$PWD" >"$owner"
}

# new_seeds SKIP COUNT: prints a range of simulator seeds. They derive from the commit, so each commit tries new ones and a rerun repeats them.
new_seeds() {
  local commit first
  commit=$(git rev-parse HEAD)
  first=$((16#${commit:0:7} + 10000 + $1))
  echo "$first..$((first + $2 - 1))"
}
