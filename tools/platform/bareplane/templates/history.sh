#!/bin/bash
# Prints the journals below the directories in its arguments, a line for each: modification time, path and content.
set -u
shopt -s nullglob

main() {
  local dir file
  for dir; do
    [ ! -e "$dir" ] || [ -r "$dir" ] || { echo "cannot read $dir: log in as root, or use --become" >&2 && exit 1; }
    for file in "$dir"/undo/*/; do
      [ -r "$file" ] || { echo "cannot read $file: log in as root, or use --become" >&2 && exit 1; }
    done
    for file in "$dir"/undo/*/*/journal.json "$dir"/undo/*/objects.json; do
      [ -r "$file" ] || { echo "cannot read $file: log in as root, or use --become" >&2 && exit 1; }
      printf '%s\t%s\t' "$(stat -c %.3Y "$file")" "$file"
      tr -d '\n' <"$file"
      echo
    done
    for file in history.ndjson applied.json; do
      [ ! -e "$dir/$file" ] || sed "s/^/0\t$file\t/" "$dir/$file" || exit 1
    done
  done
}
main "$@" </dev/null
