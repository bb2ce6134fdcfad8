# shellcheck shell=bash
# The choice of slices, and the record of their last runs in TRINE_CACHE. Needs .ci/common.sh.

# No further slice begins after this second of a gate.
SLICES_UNTIL_S=$((45 * 60))

# The sound rows of the record: slice, commit, result, Unix time, seconds. The latest run is last, whatever the clock says.
slice_record() {
  if [ -z "${TRINE_CACHE:-}" ]; then return; fi
  grep -saxE 'slice-[0-9]+ [0-9a-f]+(-dirty)? (passed|partial|failed) [1-9][0-9]* [0-9]+' "$TRINE_CACHE/slices.txt" || true
}

# note_slice SLICE RESULT SECONDS
note_slice() {
  local row file=$TRINE_CACHE/slices.txt
  if [ -z "$TRINE_CACHE" ]; then return; fi
  row="$1 $(git describe --always --dirty --abbrev=12 --exclude '*') $2 $(date +%s) $3"
  (
    flock 9 && { slice_record | sed "/^$1 /d" && echo "$row"; } >"$file.part" && mv -T "$file.part" "$file"
  ) 9<"$TRINE_CACHE" || echo "cache: the result of $1 cannot be written"
}

# Failed slices come first, then those without a record, from the count of commits on, then the least recently run.
# TRINE_SLICE names a single one by its number.
slices_in_turn() {
  if [ -n "${TRINE_SLICE:-}" ]; then
    slices | grep -xF "slice-$TRINE_SLICE" || fail "TRINE_SLICE must be a number from 1 to $(slices | wc -l)"
    return
  fi
  { slice_record && slices; } | awk -v commits="$(git rev-list --count HEAD)" -v count="$(slices | wc -l)" '
    NF > 1 { rank[$1] = ($3 == "failed" ? 0 : 2) " " NR; next }
    { turn = (seen++ + count - commits % count) % count; print ($1 in rank ? rank[$1] : "1 " turn), $1 }' |
    sort -k1,1n -k2,2n | cut -d' ' -f3
}

# Without the outside corpora, a slice may leave tests out.
best_result() {
  if [ -n "${TRINE_SHARED-default}" ]; then echo passed; else echo partial; fi
}

# run_slice SLICE COMMAND…: the slice counts as failed until it has passed, so one that hangs also comes first next time.
run_slice() {
  local since=$SECONDS
  note_slice "$1" failed 0
  step "$1" 330 "${@:2}" "$1"
  note_slice "$1" "$(best_result)" $((SECONDS - since))
}

# run_slices COMMAND…: runs at least one slice, and more while there is time.
run_slices() {
  local slice turn
  turn=$(slices_in_turn)
  for slice in $turn; do
    run_slice "$slice" "$@"
    if [ "$SECONDS" -ge "$SLICES_UNTIL_S" ]; then break; fi
  done
}

# has_passed_here SLICE: whether it has passed on a commit that differs from this checkout only in pages that it does not run.
has_passed_here() {
  local commit result paths=(':!*.md' ':!docs')
  if grep -qE "^$1 +manual:" chaos-tests/tiers.txt; then paths=(.); fi
  read -r _ commit result _ < <(slice_record | grep "^$1 ") && [[ $result = passed || $result = "$(best_result)" ]] &&
    git diff --quiet "$commit" -- "${paths[@]}" 2>/dev/null
}

print_slices() {
  local slice commit result time took
  echo "== slices"
  for slice in $(slices); do
    if read -r _ commit result time took < <(slice_record | grep "^$slice "); then
      printf '    %-9s %s at %s in %s s; age: %s h, %s commits\n' "$slice" "$result" "$commit" "$took" \
        $((($(date +%s) - time) / 3600)) "$(git rev-list --count "${commit%-dirty}..HEAD" 2>/dev/null || echo '?')"
    else
      printf '    %-9s no record\n' "$slice"
    fi
  done
}
