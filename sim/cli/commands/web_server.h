// The web server of `tallysim play`, for one user on this computer. It uses libevent for HTTP.
//
// The server listens only on the loopback address. But other websites that are open in the user's
// browser can still send requests to it. To keep them out, the server refuses requests that name
// another site (core/same_site.h), and POST requests that have no Origin header, or no JSON.
// Other users of this computer are kept out by a random token, with which every path must begin.
// The paths below are without it.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace tally::tools {

struct WebRequest {
  bool is_post = false;  // false: a GET request
  std::string path;      // for example "/run/1"
  std::string body = {};
};

struct WebResponse {
  int code = 200;  // the HTTP status code
  std::string type = "text/html; charset=utf-8";
  std::string body = {};
  std::string location = {};   // if not empty, the browser opens this path instead
  std::string file_name = {};  // if not empty, the browser saves the body as a file with this name
};

// Answers requests until the process ends. If `port` is 0, the operating system chooses a free one.
// Calls `on_start` with the address as soon as browsers can connect. Returns an error message if
// the server cannot listen on the port.
std::string serve(uint16_t port, const std::function<void(const std::string& address)>& on_start,
                  const std::function<WebResponse(const WebRequest&)>& answer);

}  // namespace tally::tools
