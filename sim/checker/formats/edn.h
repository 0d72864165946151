// Reads EDN, the notation in which Clojure prints data, and JSON into the same kind of tree.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tally::sim::checker {

inline constexpr size_t kDatumDepthMax = 200;
inline constexpr size_t kDatumBytesMax = size_t{16} << 20;
inline constexpr size_t kDatumPartsMax = 500'000;

struct Datum {
  enum class Kind : uint8_t { kNil, kAtom, kKeyword, kString, kList, kSet, kMap };
  Kind kind = Kind::kNil;
  // kAtom: a number, symbol or character. kKeyword: its name. kString: its content.
  std::string text = {};
  std::vector<Datum> items = {};  // for a map: keys and values in turns
  std::string tag = {};           // such as "#inst"; only canonical() looks at it

  // Returns the value of the keyword or string `key` in a map, or null if it is missing or nil.
  const Datum* find(std::string_view key) const;
  bool is_name() const { return kind == Kind::kKeyword || kind == Kind::kString; }
  bool is_nil() const { return kind == Kind::kNil; }
  bool is_atom(std::string_view atom) const { return kind == Kind::kAtom && text == atom; }
  bool is_collection() const { return kind == Kind::kList || kind == Kind::kSet; }
  bool is_pair() const { return kind == Kind::kList && items.size() == 2; }
  std::optional<int64_t> integer() const;
  // Returns the datum as EDN. Equal data give equal texts.
  std::string canonical() const;
  bool operator==(const Datum& other) const { return canonical() == other.canonical(); }
};

// Reads one datum after the other from a text.
class DatumReader {
 public:
  enum class Syntax : uint8_t { kEdn, kJson };
  DatumReader(std::string_view text, Syntax syntax);
  DatumReader(const DatumReader&) = delete;
  DatumReader& operator=(const DatumReader&) = delete;
  ~DatumReader();

  // Skips white space, commas, comments and what #_ discards. Returns the next byte, or nullopt at
  // the end.
  std::optional<char> peek();
  void skip_byte() { ++at_; }
  // Reads the next datum. Returns false if that fails, and error() then says why.
  bool read(Datum& datum);
  size_t offset() const { return at_; }
  const std::string& error() const { return error_; }

 private:
  struct Json;

  bool fail(std::string error);
  std::optional<char> skip_space();
  bool read_edn(Datum& datum, size_t depth);
  bool read_items(Datum& datum, Datum::Kind kind, char closer, size_t depth);
  bool read_tagged(Datum& datum, size_t depth);
  bool skip_discarded(size_t depth);
  bool read_string(Datum& datum);
  bool read_escape(std::string& out);
  std::string_view read_token();
  bool read_json(Datum& datum);

  const std::string_view whole_;
  std::string_view text_;  // while a datum is read: as much of whole_ as it may take
  size_t at_ = 0;
  size_t part_count_ = 0;
  std::unique_ptr<Json> json_;  // null for EDN
  std::string error_;
};

}  // namespace tally::sim::checker
