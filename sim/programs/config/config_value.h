// ConfigValue is a part of what `docker compose config` has printed. It may be missing. A part of
// the wrong type throws ProjectError.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/types.h"
#include "sim/programs/models/program_data.h"

namespace tally::sim {

class ConfigValue {
 public:
  // `top` must outlive all its parts.
  explicit ConfigValue(const Datum& top) : ConfigValue(&top, "", std::make_shared<Uses>()) {}

  explicit operator bool() const { return datum_ != nullptr && !datum_->is_nil(); }
  ConfigValue operator[](const std::string& key) const;
  // For a map whose keys are the user's names.
  std::map<std::string, ConfigValue> entries() const;
  std::vector<ConfigValue> items() const;
  bool is_map() const { return *this && datum_->kind == Datum::Kind::kMap; }
  bool is_text() const { return *this && datum_->kind == Datum::Kind::kString; }
  // Returns false if it is false or empty.
  bool is_on() const;

  std::string text(const std::string& otherwise = "") const;
  std::vector<std::string> texts() const;
  int64_t number(int64_t most) const { return number_in(text(), most); }
  uint32_t file_mode() const;
  // 0 if it is missing, or too short to matter.
  Duration span() const;
  // Also takes a subnet.
  uint32_t address() const;
  uint8_t subnet_bits() const;

  // Counts a key as read.
  void accept(const std::string& key) const { (*this)[key]; }
  // Adds the keys below this one that nobody has asked for, such as "deploy.mode".
  void add_unread_keys(const std::string& name, std::set<std::string>& keys) const;

 private:
  struct Uses {
    std::set<const Datum*> read;    // allow(address): never iterated
    std::set<const Datum*> listed;  // allow(address): never iterated
  };

  ConfigValue(const Datum* datum, std::string path, std::shared_ptr<Uses> uses)
      : datum_(datum), path_(std::move(path)), uses_(std::move(uses)) {}

  [[noreturn]] void refuse() const;
  bool has_kind(Datum::Kind kind) const;
  int64_t number_in(std::string_view digits, int64_t most, int base = 10) const;

  const Datum* datum_;
  std::string path_;
  std::shared_ptr<Uses> uses_;
};

}  // namespace tally::sim
