// What operators are told about refused handshakes.
#pragma once

#include <string>
#include <string_view>

#include "net/identity/node_file.h"

namespace tally {

// Turns the code `refusal` into an error message that says what is wrong and which option to check.
// `hello` is the handshake that was refused.
std::string refusal_text(const net::Hello& hello, net::Refusal refusal);
// The same for the node that refuses, whose group stores `kind`.
std::string refusal_text(const net::Hello& hello, net::Refusal refusal, const NodeFile& own,
                         std::string_view kind);
// What a new founder adds to the message with which it stops. May be empty.
std::string advice_for_founder(net::Refusal refusal, const NodeFile& own);
// Returns the command that changes the members of `group`, for use in error messages. This is
// "tallyctl members" for the default group, and otherwise "tallyctl --group NAME members".
std::string members_command_text(std::string_view group);
// Returns the text "(if a node hosts several groups, only the subdirectory 'GROUP')". Error
// messages add this text when they tell the operator to empty a data directory, so that the
// operator does not delete the data of other groups.
std::string group_subdirectory_hint(std::string_view group);

}  // namespace tally
