#include "core/user_text.h"

#include <fmt/format.h>
#include <iconv.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <istream>
#include <new>
#include <optional>
#include <system_error>
#include <utility>

#include "core/integers.h"
#include "core/text.h"

namespace tally {
namespace {

using namespace std::string_view_literals;

constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
constexpr std::string_view kDigits = "0123456789";

CleanText failure(std::string error) { return {.text = {}, .error = std::move(error)}; }

// ---- Encodings

// Returns the encoding that the byte order mark of a file names, unless that is UTF-8.
const char* wide_encoding(std::string_view start) {
  if (start.starts_with("\xFF\xFE\0\0"sv) || start.starts_with("\0\0\xFE\xFF"sv)) return "UTF-32";
  return start.starts_with("\xFF\xFE") || start.starts_with("\xFE\xFF") ? "UTF-16" : nullptr;
}

CleanText to_utf8(std::string_view bytes, const char* encoding) {
  std::string text(bytes.size() / 2 * 3, '\0');
  char* in = const_cast<char*>(bytes.data());  // iconv() only reads it
  char* out = text.data();
  size_t in_left = bytes.size();
  size_t out_left = text.size();
  iconv_t converter = iconv_open("UTF-8", encoding);
  iconv(converter, &in, &in_left, &out, &out_left);
  iconv_close(converter);
  if (in_left > 0) {
    return failure(
        fmt::format("the file begins like {}, but is not valid at byte {}. Save it as UTF-8",
                    encoding, bytes.size() - in_left));
  }
  text.resize(text.size() - out_left);
  return {.text = std::move(text), .error = {}};
}

std::string other_format_error(std::string_view start) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 6> kFormats = {{
      {"\x1F\x8B", "compressed with gzip. Unpack it first"},
      {"\xFD\x37zXZ", "compressed with xz. Unpack it first"},
      {"\x28\xB5\x2F\xFD", "compressed with zstd. Unpack it first"},
      {"PK\x03\x04", "a ZIP archive or an office document. Save it as plain text"},
      {"{\\rtf", "rich text (RTF). Save it as plain text"},
      {"%PDF-", "a PDF document. Save it as plain text"},
  }};
  for (const auto& [magic, what] : kFormats) {
    if (start.starts_with(magic)) return fmt::format("the file is {}", what);
  }
  return {};
}

// ---- Units

enum class Measure : uint8_t { kTime, kSize };

struct Unit {
  std::string_view spellings;  // in lower case, each between spaces
  Measure measure;
  uint64_t size;  // in nanoseconds or bytes. 0: people mean different sizes by it
};

constexpr uint64_t kSecond = 1'000'000'000;
constexpr std::array<Unit, 13> kUnits = {{
    {" ns ", Measure::kTime, 1},
    {" us µs μs ", Measure::kTime, 1000},
    {" ms msec millisecond milliseconds ", Measure::kTime, 1'000'000},
    {" s sec secs second seconds ", Measure::kTime, kSecond},
    {" m min mins minute minutes ", Measure::kTime, 60 * kSecond},
    {" h hr hour hours ", Measure::kTime, 3600 * kSecond},
    {" d day days ", Measure::kTime, 86'400 * kSecond},
    {" b byte bytes ", Measure::kSize, 1},
    {" kib ki ", Measure::kSize, uint64_t{1} << 10},
    {" mib mi ", Measure::kSize, uint64_t{1} << 20},
    {" gib gi ", Measure::kSize, uint64_t{1} << 30},
    {" tib ti ", Measure::kSize, uint64_t{1} << 40},
    {" k kb m mb g gb t tb ", Measure::kSize, 0},
}};

const Unit* find_unit(std::string_view word, Measure measure) {
  if (word == "M" && measure == Measure::kTime) return nullptr;  // it may mean months
  if (word.find(' ') != std::string_view::npos) return nullptr;
  const std::string key = fmt::format(" {} ", lower_case(word));
  for (const Unit& unit : kUnits) {
    if (unit.measure == measure && unit.spellings.find(key) != std::string_view::npos) return &unit;
  }
  return nullptr;
}

// Returns the unit that is a word of `name`, or null.
const Unit* unit_in_name(std::string_view name) {
  while (!name.empty()) {
    const std::string_view word = name.substr(0, name.find_first_of("_-."));
    if (word == "bytes") return find_unit(word, Measure::kSize);
    if (word == "ns" || word == "us" || word == "ms" || word == "seconds") {
      return find_unit(word, Measure::kTime);
    }
    name.remove_prefix(std::min(name.size(), word.size() + 1));
  }
  return nullptr;
}

// Removes the first `count` bytes from `text`, or all if it has fewer, and returns them.
std::string_view take(std::string_view& text, size_t count) {
  const std::string_view front = text.substr(0, count);
  text.remove_prefix(front.size());
  return front;
}

// Converts one or more numbers with units, such as "1h30m", to a number of `target` units.
CleanText convert(std::string_view text, const Unit& target) {
  __extension__ using Wide = unsigned __int128;
  constexpr size_t kDigitsMax = 19;  // so that nothing overflows
  const bool is_time = target.measure == Measure::kTime;
  const std::string_view own = target.spellings.substr(1, target.spellings.find(' ', 1) - 1);
  const std::string_view target_name = is_time ? own : "bytes";
  const std::string advice = fmt::format(
      "is not a whole number of {}, or {}", target_name,
      is_time ? "a time such as 500ms, 1.5s, 10m or 2h" : "a size such as 512KiB or 64MiB");
  Wide sum = 0;
  while (!text.empty()) {
    std::string digits(take(text, text.find_first_not_of(kDigits)));
    const size_t whole_digits = digits.size();
    if (text.starts_with('.')) {
      text.remove_prefix(1);
      digits += take(text, text.find_first_not_of(kDigits));
    }
    const Unit* unit = find_unit(trimmed(take(text, text.find_first_of(kDigits))), target.measure);
    if (digits.empty() || digits.size() > kDigitsMax || unit == nullptr) return failure(advice);
    if (unit->size == 0) {
      return failure("can mean powers of 1000 or of 1024. Write KiB, MiB or GiB, or bytes");
    }
    Wide amount = 0;
    for (const char digit : digits) amount = 10 * amount + static_cast<unsigned>(digit - '0');
    amount *= unit->size;
    for (size_t i = whole_digits; i < digits.size(); ++i, amount /= 10) {
      if (amount % 10 != 0) return failure(advice);
    }
    sum += amount;
    if (sum / target.size > UINT64_MAX) return failure("is too large");
  }
  if (sum % target.size != 0)
    return failure(fmt::format("is not a whole number of {}", target_name));
  return {.text = std::to_string(static_cast<uint64_t>(sum / target.size)), .error = {}};
}

CleanText unsigned_number(std::string_view name, std::string_view text) {
  const size_t digit_count = std::min(text.find_first_not_of(kDigits), text.size());
  if (digit_count == 0) return failure("is not a whole number");
  if (digit_count == text.size()) {
    text.remove_prefix(std::min(text.find_first_not_of('0'), text.size() - 1));
    return {.text = std::string(text), .error = {}};
  }
  if (text.find_first_not_of("0123456789,._' ") == std::string_view::npos) {
    return failure("is not a whole number. Write only digits, without separators or a fraction");
  }
  const Unit* target = unit_in_name(name);
  return target == nullptr ? failure("is not a whole number") : convert(text, *target);
}

}  // namespace

std::string_view without_byte_order_mark(std::string_view start) {
  while (start.starts_with(kByteOrderMark)) start.remove_prefix(kByteOrderMark.size());
  return start;
}

std::string encoding_error(std::string_view start) {
  if (const char* encoding = wide_encoding(start))
    return fmt::format("the file is encoded as {}. Save it as UTF-8", encoding);
  return other_format_error(start);
}

CleanText clean_text(std::string_view bytes) {
  if (std::string error = other_format_error(bytes); !error.empty()) return failure(error);
  CleanText decoded;
  if (const char* encoding = wide_encoding(bytes)) {
    decoded = to_utf8(bytes, encoding);
    if (!decoded.ok()) return decoded;
    bytes = decoded.text;
  }
  CleanText result;
  result.text.reserve(bytes.size());
  for (size_t number = 1; !bytes.empty(); ++number) {
    // Files that were joined with `cat` have a mark at the beginning of each part.
    bytes = without_byte_order_mark(bytes);
    const auto end =
        std::ranges::find_if(bytes, [](char c) { return c == '\n' || c == '\r' || c == '\0'; });
    result.text += take(bytes, static_cast<size_t>(end - bytes.begin()));
    if (bytes.starts_with('\0')) {
      return failure(fmt::format(
          "the file is not text: line {} contains a zero byte. Save text as UTF-8", number));
    }
    if (!take(bytes, bytes.starts_with("\r\n") ? 2 : 1).empty()) result.text += '\n';
  }
  return result;
}

CleanText read_clean_text(std::istream&& file, size_t bytes_max) try {
  constexpr size_t kChunkBytes = 64 << 10;
  std::string bytes;
  bool is_too_large = false;
  while (file && !is_too_large) {
    const size_t size = bytes.size();
    bytes.resize(size + kChunkBytes);
    file.read(bytes.data() + size, kChunkBytes);
    bytes.resize(size + static_cast<size_t>(file.gcount()));
    if (size == 0 && file && wide_encoding(bytes) == nullptr) {
      if (CleanText start = clean_text(bytes); !start.ok()) return start;
    }
    const std::streamsize left = file ? std::max<std::streamsize>(0, file.rdbuf()->in_avail()) : 0;
    is_too_large = bytes.size() + static_cast<size_t>(left) > bytes_max;
  }
  if (is_too_large) {
    return failure(fmt::format("the file is larger than the limit of {} bytes",
                               with_commas(uint64_t{bytes_max})));
  }
  if (file.eof()) return clean_text(bytes);
  return failure(errno == EISDIR ? "this is a directory, not a file"
                                 : std::generic_category().message(errno));
} catch (const std::bad_alloc&) {
  return failure("the file is too large for the memory of this process");
}

size_t space_bytes(std::string_view text) {
  if (text.empty()) return 0;
  if (text[0] == ' ' || (text[0] >= '\t' && text[0] <= '\r')) return 1;
  if (static_cast<uint8_t>(text[0]) < 0x80) return 0;
  for (const std::string_view space :
       {"\u00A0"sv, "\u2009"sv, "\u200B"sv, "\u202F"sv, "\u3000"sv, kByteOrderMark}) {
    if (text.starts_with(space)) return space.size();
  }
  return 0;
}

std::string_view trimmed(std::string_view text) {
  while (const size_t size = space_bytes(text)) text.remove_prefix(size);
  size_t end = 0;
  for (size_t at = 0; at < text.size();) {
    const size_t size = space_bytes(text.substr(at));
    at += std::max<size_t>(size, 1);
    if (size == 0) end = at;
  }
  return text.substr(0, end);
}

std::string excerpt(std::string_view text) {
  constexpr size_t kBytesMax = 60;
  size_t size = 0;
  while (size < std::min(text.size(), kBytesMax)) {
    size += std::max<size_t>(utf8_sequence_bytes(text.substr(size)), 1);
  }
  return fmt::format("'{}{}'", printable(text.substr(0, size)), size < text.size() ? "..." : "");
}

std::string unexpected_character(std::string_view text) {
  const size_t size = utf8_sequence_bytes(text);
  if (size == 0) {
    return fmt::format("the byte {} is not valid UTF-8. Save the file as UTF-8",
                       printable(text.substr(0, 1)));
  }
  const std::string_view character = text.substr(0, size);
  const auto is_one_of = [&](std::string_view all) {
    return all.find(character) != std::string_view::npos;
  };
  if (is_one_of("“”„‘’‚«»")) return fmt::format("{} is a curly quote. Write \" instead", character);
  if (is_one_of("‐‑–—−"))
    return fmt::format("{} is a typographic dash. Write - instead", character);
  if (character == "\x1B") return "there is a colour code of a terminal here. Remove it";
  if (text.starts_with("```")) return "``` is a code fence of Markdown. Remove this line";
  return fmt::format("the character {} is not expected here", excerpt(character));
}

CleanText plain_number(std::string_view name, std::string_view text) {
  std::string_view rest = trimmed(text);
  const bool is_negative = rest.starts_with('-');
  if (is_negative || rest.starts_with('+')) rest.remove_prefix(1);
  CleanText number = unsigned_number(name, rest);
  if (!number.ok()) return failure(fmt::format("{} {}", excerpt(text), number.error));
  if (is_negative && number.text != "0") number.text = "-" + number.text;
  return number;
}

std::optional<std::chrono::milliseconds> parse_time_span(std::string_view text,
                                                         std::chrono::milliseconds longest) {
  const bool lacks_unit = plain_number("", text).ok();
  const int64_t ms = whole_integer<int64_t>(plain_number("ms", text).text).value_or(0);
  if (lacks_unit || ms <= 0 || ms > longest.count()) return {};
  return std::chrono::milliseconds(ms);
}

bool is_unit(std::string_view word) {
  return find_unit(word, Measure::kTime) != nullptr || find_unit(word, Measure::kSize) != nullptr;
}

}  // namespace tally
