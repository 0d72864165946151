#include "sim/programs/models/words.h"

#include <algorithm>

#include "core/integers.h"
#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {

std::vector<std::string> words_in(const std::string& text) {
  const auto is_space = [](char c) { return c == ' ' || (c >= '\t' && c <= '\r'); };
  std::vector<std::string> words;
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); (at = std::find_if_not(at, end, is_space)) != end;)
    at += words.emplace_back(at, std::find_if(at, end, is_space)).size();
  return words;
}

std::string first_word_of(std::string_view text) {
  return std::string(trimmed(text).substr(0, trimmed(text).find(' ')));
}

std::string_view without_first_word(std::string_view text) {
  return trimmed(trimmed(text).substr(first_word_of(text).size()));
}

Datum value_in(std::string_view text) {
  std::optional<std::vector<Datum>> data = data_in(text);
  const bool has_comment = text.find(';') != std::string_view::npos;
  if (!data || has_comment) return {Datum::Kind::kString, std::string(text)};
  if (data->size() > 1) return {Datum::Kind::kList, {}, std::move(*data)};
  return data->empty() ? Datum() : std::move(data->front());
}

Datum list_in(const std::string& text) {
  Datum list{Datum::Kind::kList};
  for (const std::string& word : words_in(text)) list.items.push_back(value_in(word));
  return list;
}

}  // namespace tally::sim
