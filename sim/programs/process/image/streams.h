// Streams of bytes that can be stacked: a file in an archive, decompressed, hashed, and unpacked.
#pragma once

#include <archive.h>
#include <archive_entry.h>
#include <openssl/evp.h>

#include <exception>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace tally::sim {

// Returns the next bytes, which are valid until the next call, or none at the end.
using ByteSource = std::function<std::string_view()>;

class ArchiveReader {
 public:
  // A tar file, which may be compressed.
  explicit ArchiveReader(const std::string& path);
  // kAnyBytes has one entry, with the decompressed bytes. `name` is for errors.
  enum class Format : uint8_t { kPlainTar, kAnyBytes };
  ArchiveReader(Format format, ByteSource source, std::string name);
  ArchiveReader(const ArchiveReader&) = delete;

  // Returns null at the end.
  archive_entry* next();
  // Of the current entry, as a ByteSource.
  std::string_view read();
  // Where the content of the entry ends in the stream, without its padding.
  // REQUIRES: next() has just returned `entry`.
  uint64_t end_of(archive_entry* entry) const;

 private:
  void allow_compression();
  int64_t checked(int64_t result) const;

  const std::unique_ptr<archive, int (*)(archive*)> archive_{archive_read_new(), archive_read_free};
  const ByteSource source_;
  const std::string name_;
  std::exception_ptr source_error_;
  std::string buffer_ = std::string(64 << 10, '\0');
};

class Sha256 {
 public:
  Sha256();
  // Returns its argument.
  std::string_view add(std::string_view bytes);
  // Returns "sha256:" and 64 digits. Throws unless `expected` is that, or empty.
  std::string finish(const std::string& expected, const std::string& name);

 private:
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> state_{EVP_MD_CTX_new(),
                                                                  EVP_MD_CTX_free};
};

inline std::string text_or_empty(const char* text) { return text != nullptr ? text : ""; }

}  // namespace tally::sim
