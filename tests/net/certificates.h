// Provides certificates for the tests of TLS.
#pragma once

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <map>
#include <string>
#include <thread>

#include "tests/support/surroundings.h"

namespace tally {

// Provides tests with directories that contain TLS certificates, as the option --tls expects them.
// When a test asks for a directory for the first time, path() runs the script tools/dev/certs.py,
// which creates the directory.
class Certificates {
 public:
  Certificates() {
    std::string pattern = std::filesystem::temp_directory_path() / "tally-certs-XXXXXX";
    EXPECT_NE(mkdtemp(pattern.data()), nullptr);
    root_directory_ = pattern;
  }
  ~Certificates() { std::filesystem::remove_all(root_directory_); }

  // Returns the path of the directory that holds the certificate `name`. A name has the form
  // "AUTHORITY/OWNER", such as "good/node1" or "foreign/client". Each certificate authority has
  // certificates for the owners node1, node2, node3, client and admin.
  std::string path(const std::string& name) const {
    static const std::map<std::string, std::string> kArguments = {
        {"good", ""},
        {"foreign", ""},
        {"other-cluster", "--cluster 'x/y %'"},
        {"expired", "--days=0"},
    };
    const std::string authority = name.substr(0, name.find('/'));
    const auto arguments = kArguments.find(authority);
    const std::string home = root_directory_ + "/" + authority;
    if (arguments != kArguments.end() && !std::filesystem::exists(home)) {
      const std::string command = "python3 -B '" + source_path("tools/dev/certs.py") + "' " + home +
                                  " " + arguments->second + " > /dev/null";
      EXPECT_EQ(std::system(command.c_str()), 0) << command;
      // Libraries differ on whether a certificate is valid in its last second.
      if (authority == "expired") std::this_thread::sleep_for(std::chrono::seconds(1));
    }
    return root_directory_ + "/" + name;
  }
  // Copies a directory with a certificate, so that a test can change the copy.
  void copy(const std::string& from, const std::string& to) const {
    std::filesystem::copy(path(from), path(to), std::filesystem::copy_options::recursive);
  }

 private:
  std::string root_directory_;
};

inline const Certificates& certificates() {
  static const Certificates made;
  return made;
}

}  // namespace tally
