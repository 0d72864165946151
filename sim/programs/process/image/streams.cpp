#include "sim/programs/process/image/streams.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>

#include "core/text.h"
#include "sim/programs/process/image/image.h"

namespace tally::sim {

ArchiveReader::ArchiveReader(const std::string& path) : name_("it") {
  allow_compression();
  archive_read_support_format_tar(archive_.get());
  checked(archive_read_open_filename(archive_.get(), path.c_str(), buffer_.size()));
}

ArchiveReader::ArchiveReader(Format format, ByteSource source, std::string name)
    : source_(std::move(source)), name_(std::move(name)) {
  archive_read_support_format_empty(archive_.get());
  if (format == Format::kPlainTar) {
    archive_read_support_format_tar(archive_.get());
  } else {
    allow_compression();
    archive_read_support_format_raw(archive_.get());
  }
  const auto pull = [](archive*, void* reader, const void** out) -> la_ssize_t {
    auto& self = *static_cast<ArchiveReader*>(reader);
    try {
      const std::string_view bytes = self.source_();
      *out = bytes.data();
      return std::ssize(bytes);
    } catch (...) {  // no exception may pass through C
      self.source_error_ = std::current_exception();
      return ARCHIVE_FATAL;
    }
  };
  checked(archive_read_open(archive_.get(), this, nullptr, pull, nullptr));
}

// For some others, libarchive would start a program.
void ArchiveReader::allow_compression() {
  archive_read_support_filter_gzip(archive_.get());
  archive_read_support_filter_zstd(archive_.get());
  archive_read_support_filter_xz(archive_.get());
  archive_read_support_filter_bzip2(archive_.get());
}

int64_t ArchiveReader::checked(int64_t result) const {
  if (source_error_) std::rethrow_exception(source_error_);
  if (result >= 0) return result;
  const char* reason = archive_error_string(archive_.get());
  throw ImageError{fmt::format("{} is cut, damaged, or no tar file{}", name_,
                               reason != nullptr ? " (" + printable(reason) + ")" : "")};
}

archive_entry* ArchiveReader::next() {
  archive_entry* entry = nullptr;
  const int result = archive_read_next_header(archive_.get(), &entry);
  // It warns of names that the locale lacks, and keeps their bytes.
  return checked(result == ARCHIVE_WARN ? ARCHIVE_OK : result) == ARCHIVE_EOF ? nullptr : entry;
}

std::string_view ArchiveReader::read() {
  const int64_t count = checked(archive_read_data(archive_.get(), buffer_.data(), buffer_.size()));
  return {buffer_.data(), static_cast<size_t>(count)};
}

uint64_t ArchiveReader::end_of(archive_entry* entry) const {
  // The holes of a sparse file are not in the stream.
  int64_t bytes = archive_entry_sparse_reset(entry) == 0 ? archive_entry_size(entry) : 0;
  for (la_int64_t at = 0, length = 0; archive_entry_sparse_next(entry, &at, &length) == ARCHIVE_OK;)
    bytes += length;
  return static_cast<uint64_t>(archive_filter_bytes(archive_.get(), 0)) +
         static_cast<uint64_t>(bytes);
}

Sha256::Sha256() {
  if (EVP_DigestInit(state_.get(), EVP_sha256()) != 1)
    throw ImageError{"OpenSSL has no SHA-256", true};
}

std::string_view Sha256::add(std::string_view bytes) {
  EVP_DigestUpdate(state_.get(), bytes.data(), bytes.size());
  return bytes;
}

std::string Sha256::finish(const std::string& expected, const std::string& name) {
  std::array<unsigned char, 32> bytes{};
  EVP_DigestFinal(state_.get(), bytes.data(), nullptr);
  std::string digest = fmt::format("sha256:{:02x}", fmt::join(bytes, ""));
  if (expected.empty() || digest == expected) return digest;
  throw ImageError{fmt::format("{} is damaged: it has the digest {} instead of {}", name, digest,
                               printable(expected.substr(0, 140)))};
}

}  // namespace tally::sim
