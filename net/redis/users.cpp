#include "net/redis/users.h"

#include <fmt/format.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"

namespace tally {
namespace {

constexpr std::string_view kDefaultUser = "default";

RedisUser::Hash hash_of(std::string_view password) {
  RedisUser::Hash hash;
  SHA256(reinterpret_cast<const uint8_t*>(password.data()), password.size(), hash.data());
  return hash;
}

// Parses a SHA-256 hash of 64 hexadecimal digits. Returns nullopt if `text` is not valid.
std::optional<RedisUser::Hash> parse_hash(std::string_view text) {
  RedisUser::Hash hash{};
  if (text.size() != 2 * hash.size()) return {};
  for (size_t i = 0; i < text.size(); ++i) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    const size_t digit = kDigits.find(lower_letter(text[i]));  // PowerShell prints capitals
    if (digit == std::string_view::npos) return {};
    hash[i / 2] = static_cast<uint8_t>(size_t{hash[i / 2]} << 4 | digit);
  }
  return hash;
}

// Removes the first word from `line` and returns it. Returns an empty string if there are no more
// words.
std::string_view next_word(std::string_view& line) {
  while (const size_t size = space_bytes(line)) line.remove_prefix(size);
  size_t end = 0;
  while (end < line.size() && space_bytes(line.substr(end)) == 0) ++end;
  const std::string_view word = line.substr(0, end);
  line.remove_prefix(word.size());
  return word;
}

// Applies one word from the line that describes `user`, such as "on" or "+@read". Returns an empty
// string on success, and otherwise an error message.
std::string apply_acl_rule(std::string_view word, RedisUser& user) {
  const auto allow = [&](Permission permission) {
    user.permission = std::max(user.permission, permission);
    return std::string();
  };
  if (word == "+@read") return allow(Permission::kRead);
  if (word == "+@write") return allow(Permission::kCount);
  if (word == "+@all" || word == "allcommands") return allow(Permission::kAdminister);
  if (word == "-@all" || word == "nocommands") {
    user.permission = Permission::kNone;
    return {};
  }
  if (word == "on" || word == "off") {
    user.enabled = word == "on";
    return {};
  }
  if (word == "nopass") {
    user.needs_password = false;
    user.passwords.clear();
    return {};
  }
  if (word.front() == '#') {
    if (word == "#") return "a comment must be on a line of its own";
    const auto hash = parse_hash(word.substr(1));
    if (!hash) return "# must be followed by a SHA-256 hash of 64 hexadecimal digits (0-9, a-f)";
    user.needs_password = true;
    user.passwords.push_back(*hash);
    return {};
  }
  if (word.front() == '>') {
    return "plain-text passwords are not allowed. Write # followed by the password's SHA-256 hash, "
           "which \"printf %s PASSWORD | sha256sum\" prints";
  }
  // Accept the access rules listed below, because Redis writes them into its own ACL files. They
  // have no effect in Tally: every user may use all counters, and there are no publish/subscribe
  // channels.
  for (const std::string_view ignored_rule : {"~*", "allkeys", "&*", "allchannels", "resetchannels",
                                              "sanitize-payload", "skip-sanitize-payload"}) {
    if (word == ignored_rule) return {};
  }
  // Quote the word in the error message only if it looks like a Redis access rule, such as "+get".
  // Any other word may be a password, which must not appear in the node's text log.
  const bool is_rule = std::string_view("~&+-%").find(word.front()) != std::string_view::npos;
  return fmt::format(
      "{} is not supported. The supported rules are: on or off; nopass, or # followed by the "
      "SHA-256 hash of a password; and +@read, +@write or +@all",
      is_rule ? excerpt(word) : "one of the words");
}

}  // namespace

RedisUsers::RedisUsers()
    : users_{{.name = std::string(kDefaultUser),
              .enabled = true,
              .needs_password = false,
              .passwords = {},
              .permission = Permission::kAdminister}} {}

std::string RedisUsers::load(Platform& platform, const std::string& path) {
  const FileContent file = platform.read_file(path);
  if (file.status == FileContent::Status::kIsDirectory) return path + " is a directory, not a file";
  if (file.status != FileContent::Status::kOk) return fmt::format("{}: {}", path, file.error);
  const CleanText clean = clean_text(file.bytes);
  return clean.ok() ? parse(clean.text, path) : fmt::format("{}: {}", path, clean.error);
}

std::string RedisUsers::parse(std::string_view text, const std::string& path) {
  std::vector<RedisUser> users;
  std::set<std::string> names;
  for (size_t number = 1; !text.empty(); ++number) {
    std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    const auto make_error = [&](std::string_view what) {
      return fmt::format("{}:{}: {}", path, number, what);
    };
    const std::string_view first = next_word(line);
    if (first.empty() || first.front() == '#') continue;
    RedisUser user;
    user.name = next_word(line);
    if (first != "user" || user.name.empty()) {
      return make_error("each line must begin with: user NAME");
    }
    if (!names.insert(user.name).second) {
      return make_error(fmt::format("user {} is defined twice", printable(user.name)));
    }
    for (std::string_view word = next_word(line); !word.empty(); word = next_word(line)) {
      const std::string error = apply_acl_rule(word, user);
      if (!error.empty()) return make_error(error);
    }
    users.push_back(std::move(user));
  }
  if (users.empty()) return fmt::format("{}: this file defines no users", path);
  users_ = std::move(users);
  return {};
}

const RedisUser* RedisUsers::authenticate(std::string_view name, std::string_view password) const {
  const RedisUser::Hash hash = hash_of(password);
  const RedisUser* found = nullptr;
  // Compare with every stored password, in constant time, so that the running time reveals nothing
  // about them.
  for (const RedisUser& user : users_) {
    bool fits = !user.needs_password;
    for (const RedisUser::Hash& each : user.passwords) {
      fits |= CRYPTO_memcmp(each.data(), hash.data(), hash.size()) == 0;
    }
    if (fits && user.enabled && user.name == name) found = &user;
  }
  return found;
}

const RedisUser* RedisUsers::user_without_password() const {
  const auto found = std::find_if(users_.begin(), users_.end(), [](const RedisUser& user) {
    return user.name == kDefaultUser && user.enabled && !user.needs_password;
  });
  return found == users_.end() ? nullptr : &*found;
}

const RedisUser* RedisUsers::find_identical(const RedisUser& user) const {
  const auto found = std::find(users_.begin(), users_.end(), user);
  return found == users_.end() ? nullptr : &*found;
}

}  // namespace tally
