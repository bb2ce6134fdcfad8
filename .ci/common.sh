# shellcheck shell=bash
# Functions that the scripts in .ci share. They run in the root of the repository.

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export PATH="$PWD/target/tools/bin:$PATH:/usr/sbin:/sbin"
times=''
# shellcheck source=.ci/cache.sh
. .ci/cache.sh
# shellcheck source=.ci/slices.sh
. .ci/slices.sh

fail() {
  echo "error: $1" >&2
  exit 2
}

# help_if_asked ARGUMENT: prints the comment at the top of the running script.
help_if_asked() {
  case "${1:-}" in -h | --help) sed -n '2,/^[^#]/s/^# \?//p' ".ci/${0##*/}" && exit ;; esac
}

# takes_at_most COUNT ARGUMENT…: prints the help if the first argument asks for it, and refuses too many arguments.
takes_at_most() {
  local count=$1
  shift
  help_if_asked "${1:-}"
  [ $# -le "$count" ] || fail "unknown argument ${*:count+1:1}; see .ci/${0##*/} --help"
}

# step NAME BUDGET_S COMMAND…: runs the command and notes its time. A budget of 0 means none.
step() {
  local name=$1 budget=$2 began=$SECONDS took note=''
  shift 2
  echo "== $name ($(date -u +%H:%M:%S))"
  "$@" </dev/null
  took=$((SECONDS - began))
  if [ "$budget" != 0 ] && [ "$took" -gt "$budget" ]; then note=", over its budget of $budget s"; fi
  times+=$(printf '%6d s  %s%s' "$took" "$name" "$note")$'\n'
}

print_times() {
  printf '== times\n%s%6d s  in all\n' "$times" "$SECONDS"
}

# The rows of chaos-tests/tiers.txt, without comments.
tier_rows() {
  sed -E '/^\s*(#|$)/d' chaos-tests/tiers.txt
}

slices() {
  tier_rows | awk '$1 ~ /^slice-/ {print $1}' | sort -uV
}

# filter_of TEST…: nextest's filter for these tests and modules.
filter_of() {
  local IFS='|'
  echo "test(/^($*)(::|\$)/)"
}

# Sets TRINE_BIN to the debug binary, unless it is set. With the crate `features`, the build shares all libraries with the tests.
need_binary() {
  if [ -n "${TRINE_BIN:-}" ]; then return; fi
  cargo build --locked -p trine -p trine-features
  export TRINE_BIN="$target/debug/trine"
}

# Exports TRINE_SHARED as the absolute path of the outside corpora. It is empty if the caller has set it so, if it names an
# empty folder, or if the default folder is missing. A folder with only a part of them is a mistake.
find_corpora() {
  local part folder=${TRINE_SHARED-../shared}
  if [[ -z $folder || ! -v TRINE_SHARED && ! -e $folder || -d $folder && -z $(ls -A "$folder") ]]; then
    echo "note: there are no outside corpora, so some tests are left out or use made-up data; the end lists them" >&2
    export TRINE_SHARED=''
    return
  fi
  TRINE_SHARED=$(realpath -m "$folder")
  export TRINE_SHARED
  for part in compat conformance data; do
    [ -d "$TRINE_SHARED/$part" ] || fail "$TRINE_SHARED/$part is missing; set TRINE_SHARED to the folder with the outside corpora.
To run without them, set TRINE_SHARED to an empty value."
  done
}

# Tests note in this file which corpora they lacked. The outermost script prints the notes.
collect_left_out() {
  export TRINE_LEFT_OUT=${TRINE_LEFT_OUT:-$target/left-out-$$.txt}
  mkdir -p "$target"
}

print_left_out() {
  if [[ $TRINE_LEFT_OUT != */left-out-$$.txt || ! -s $TRINE_LEFT_OUT ]]; then return; fi
  echo "== without the outside corpora"
  sort -u "$TRINE_LEFT_OUT" | sed 's/^/    /'
  rm "$TRINE_LEFT_OUT"
}
