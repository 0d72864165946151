// Keeps other web sites away from an HTTP server that is protected only by listening on loopback.
//
// A browser on the same computer is on loopback too, and sends requests for any page. Such a
// request names the page's site in Origin. If the site has made its own name resolve to loopback
// (DNS rebinding), the request names the site in Host.
#pragma once

#include <string>
#include <string_view>

namespace tally {

// Returns why a request with these headers must be refused, or an empty string. An empty header is
// absent, and no browser omits Host. `own_address` is the HOST:PORT at which the server listens.
std::string foreign_site_error(std::string_view host, std::string_view origin,
                               std::string_view own_address);

}  // namespace tally
