#include "core/note.h"

#include <fmt/format.h>

namespace tally {
namespace {

constexpr std::string_view kNoteTexts[] = {
#define TALLY_NOTE_TEXT(name, text) text,
    TALLY_NOTES(TALLY_NOTE_TEXT)
#undef TALLY_NOTE_TEXT
};

}  // namespace

std::string note_text(const Note& note) {
  if (note.kind == NoteKind::transfer_refused && note.peer == kNoNode) {
    return "cannot hand leadership over: no voting follower answers with a whole log and free "
           "space";
  }
  const std::string entries = note.a == note.b ? fmt::format("entry {}", note.a)
                                               : fmt::format("entries {} to {}", note.a, note.b);
  return fmt::format(fmt::runtime(kNoteTexts[static_cast<size_t>(note.kind)]),
                     fmt::arg("p", note.peer.value()), fmt::arg("a", note.a), fmt::arg("b", note.b),
                     fmt::arg("s", note.a == 1 ? "" : "s"), fmt::arg("entries", entries));
}

}  // namespace tally
