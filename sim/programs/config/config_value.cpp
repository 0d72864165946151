#include "sim/programs/config/config_value.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/integers.h"
#include "core/user_text.h"
#include "sim/programs/config/compose_project.h"

namespace tally::sim {

ConfigValue ConfigValue::operator[](const std::string& key) const {
  const Datum* part = has_kind(Datum::Kind::kMap) ? datum_->find(key) : nullptr;
  uses_->read.insert(part);
  return {part, path_.empty() ? key : path_ + "." + key, uses_};
}

std::map<std::string, ConfigValue> ConfigValue::entries() const {
  uses_->listed.insert(datum_);
  std::map<std::string, ConfigValue> all;
  for (size_t i = 0; has_kind(Datum::Kind::kMap) && i < datum_->items.size(); i += 2)
    all.emplace(datum_->items[i].text, (*this)[datum_->items[i].text]);
  return all;
}

std::vector<ConfigValue> ConfigValue::items() const {
  std::vector<ConfigValue> all;
  for (size_t i = 0; has_kind(Datum::Kind::kList) && i < datum_->items.size(); ++i)
    all.push_back({&datum_->items[i], path_, uses_});
  return all;
}

bool ConfigValue::is_on() const {
  if (!*this || datum_->is_atom("false")) return false;
  if (datum_->is_collection()) return std::ranges::any_of(items(), &ConfigValue::is_on);
  return !datum_->text.empty() || !datum_->items.empty();
}

std::string ConfigValue::text(const std::string& otherwise) const {
  if (!*this) return otherwise;
  if (datum_->is_collection() || is_map() || datum_->text.find('\0') != std::string::npos) refuse();
  std::string plain = datum_->text;
  for (size_t at = 0; (at = plain.find("$$", at)) != plain.npos; ++at) plain.erase(at, 1);
  return plain;
}

std::vector<std::string> ConfigValue::texts() const {
  std::vector<std::string> all;
  for (const ConfigValue& item : items()) all.push_back(item.text());
  return all;
}

// Newer versions of compose print an octal string, and older ones a number.
uint32_t ConfigValue::file_mode() const {
  const int base = datum_->kind == Datum::Kind::kString ? 8 : 10;
  return static_cast<uint32_t>(number_in(text(), 07777, base));
}

Duration ConfigValue::span() const {
  return parse_time_span(text(), std::chrono::hours(24)).value_or(std::chrono::milliseconds(0));
}

uint32_t ConfigValue::address() const {
  const std::string whole = text().substr(0, text().find('/'));
  if (std::ranges::count(whole, '.') != 3) refuse();
  uint32_t ip = 0;
  for (const std::string_view part : parts_of(whole, '.'))
    ip = ip << 8 | static_cast<uint32_t>(number_in(part, 255));
  if (ip >> 24 == 0 || ip >> 24 >= 224 || ip >> 16 == 0x7f00) refuse();
  return ip;
}

uint8_t ConfigValue::subnet_bits() const {
  const size_t slash = text().find('/');
  if (slash == std::string::npos) refuse();
  return static_cast<uint8_t>(number_in(text().substr(slash + 1), 32));
}

void ConfigValue::add_unread_keys(const std::string& name, std::set<std::string>& keys) const {
  if (!*this) return;
  if (datum_->is_collection()) {
    for (const ConfigValue& item : items()) item.add_unread_keys(name, keys);
  }
  for (size_t i = 0; is_map() && i + 1 < datum_->items.size(); i += 2) {
    const std::string& key = datum_->items[i].text;
    const ConfigValue part(&datum_->items[i + 1], path_, uses_);
    const std::string whole =
        uses_->listed.contains(datum_) ? name : fmt::format("{}.{}", name, key);
    if (uses_->read.contains(part.datum_)) {
      part.add_unread_keys(whole, keys);
    } else if (part.is_on() && !key.starts_with("x-")) {
      keys.insert(whole);
    }
  }
}

void ConfigValue::refuse() const {
  throw ProjectError{
      fmt::format("`{}` cannot be {}", path_, excerpt(datum_text(*datum_, Syntax::kJson)))};
}

bool ConfigValue::has_kind(Datum::Kind kind) const {
  if (*this && datum_->kind != kind) refuse();
  return static_cast<bool>(*this);
}

int64_t ConfigValue::number_in(std::string_view digits, int64_t most, int base) const {
  int64_t value = -1;
  if (!read_integer(digits, value, base) || value < 0 || value > most) refuse();
  return value;
}

}  // namespace tally::sim
