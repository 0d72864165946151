# Completes the commands and flags of Tally's programs. It asks their --help, so it also works for
# your own server or simulator: complete -o default -F _tally lockd

_tally_words() {  # PROGRAM [COMMAND...]
  "$@" --help 2>/dev/null |
    sed -nE 's/^  (-h, ?)?(--[a-z][a-z-]*).*/\2/p; /^Subcommands:/,/^$/s/^  ([a-z][a-z-]*).*/\1/p'
}

_tally() {
  local command=("$1") current=${COMP_WORDS[COMP_CWORD]} words flags='' word
  words=$(_tally_words "${command[@]}")
  for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    if [[ $word != -* ]] && grep -qxF -- "$word" <<<"$words"; then
      flags+=$(grep -e '^--' <<<"$words")$'\n'
      command+=("$word")
      words=$(_tally_words "${command[@]}")
    fi
  done
  if [[ $current == -* ]]; then
    words=$flags$words
  else
    words=$(grep -v -e '^--' <<<"$words")
  fi
  # Without a match, bash completes the names of files.
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current" | sort -u)
}

complete -o default -F _tally tallyd tallyctl tallysim tallycerts
