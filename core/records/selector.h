// A selector, such as "env=prod, cpu>4", picks records by their labels, as in Kubernetes.
//
// A record's labels are stored as one string, sorted by key, with a space before each:
// " env=prod tier=db".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tally {

// These functions return an empty string if the text is a valid key or value of a label, and
// otherwise a message that says what is wrong.
std::string label_key_error(std::string_view key);
std::string label_value_error(std::string_view value);

// Returns true if `text` has 1 to `bytes_max` characters, and begins and ends with a letter or a
// digit. The characters in between may also be '-', '_' or '.'.
bool is_record_name(std::string_view text, size_t bytes_max);

class Selector {
 public:
  // The longest selector, in bytes.
  static constexpr size_t kBytesMax = 1500;

  enum class Operator : uint8_t { kIn, kNotIn, kExists, kNotExists, kGreater, kLess };
  // One condition on the labels of a record. For example, the selector "env=prod, !canary" has two:
  // `env` must be "prod", and there must be no label `canary`. A record is selected only if it
  // meets all conditions.
  struct Requirement {
    // The label's key with a space before it and '=' after it, such as " env=". This text is
    // searched for in a record's labels. The space keeps "env" from matching "myenv". Keys and
    // values never contain a space or '=', so there are no false matches.
    std::string key_pattern;
    Operator op = Operator::kExists;
    // The allowed values (for kIn) or the forbidden values (for kNotIn), sorted. A simple = or !=
    // test has just one value.
    std::vector<std::string> values;
    // For kGreater and kLess: the number on the right-hand side, such as 4 in "cpu>4".
    int64_t number = 0;

    // Returns true if a record with these labels meets this requirement.
    bool matches(std::string_view labels) const;
  };

  // Parses a text such as "env=prod, cpu>4" into `selector`. An empty text selects all records.
  // Returns an empty string on success, and otherwise an error message. After an error, `selector`
  // must not be used.
  static std::string parse(std::string_view text, Selector& selector);

  // Returns true if a record with these labels is selected. `labels` is sorted by key and has a
  // space before each label, as in " env=prod tier=db".
  bool matches(std::string_view labels) const;
  const std::vector<Requirement>& requirements() const { return requirements_; }

 private:
  std::vector<Requirement> requirements_;
};

}  // namespace tally
