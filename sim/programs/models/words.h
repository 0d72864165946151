// Takes the lines of requests and answers apart.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/models/program_data.h"

namespace tally::sim {

std::vector<std::string> words_in(const std::string& text);
std::string first_word_of(std::string_view text);
std::string_view without_first_word(std::string_view text);

// No word gives nil, one gives itself, and more give a list. What is neither EDN nor JSON stays
// text.
Datum value_in(std::string_view text);
// The same for each word, always as a list.
Datum list_in(const std::string& text);

}  // namespace tally::sim
