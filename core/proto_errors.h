// Receives the errors of protobuf's text parser. Protobuf 22 has changed the interface for this.
#pragma once

#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/stubs/common.h>

#include <string>

namespace tally {

// Ignores whatever a derived class does not handle. Lines and columns count from 0.
class ProtoErrors : public google::protobuf::io::ErrorCollector {
 public:
  virtual void on_error(int /*line*/, int /*column*/, const std::string& /*message*/) {}
  virtual void on_warning(int /*line*/, int /*column*/, const std::string& /*message*/) {}

 private:
#if GOOGLE_PROTOBUF_VERSION >= 4022000
  void RecordError(int line, int column, absl::string_view message) final {
    on_error(line, column, std::string(message));
  }
  void RecordWarning(int line, int column, absl::string_view message) final {
    on_warning(line, column, std::string(message));
  }
#else
  void AddError(int line, int column, const std::string& message) final {
    on_error(line, column, message);
  }
  void AddWarning(int line, int column, const std::string& message) final {
    on_warning(line, column, message);
  }
#endif
};

}  // namespace tally
