// Requests that are drawn from templates, such as "transfer {key} {key} {small}". They serve a
// cluster file's own requests, and the models that are not judged as linearizable.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/user_text.h"
#include "sim/plan/subject.h"
#include "sim/programs/models/placeholders.h"

namespace tally::sim {

struct RequestTemplate {
  std::string text;
  int64_t weight = 1;
  bool is_read = false;
  bool is_sent_at_end = false;
  bool is_of_watch = false;  // each client begins with such a one, and some then rarely send more
  bool is_long = false;      // only for runs with workload.slow_request_us
};

struct TemplateStyle {
  bool needs_overlaps = false;  // see Workload
  bool repeats_keys = false;    // within one request
};

// Only their names count.
const Placeholders& request_placeholders();
// Fills the placeholders as for a request at the end of a run, or says which is unknown.
CleanText final_request_from(const std::string& text, const std::string& key);

// Their workload only draws. `error` is that of Requests.
// REQUIRES: some template has a weight.
Requests template_requests(std::vector<RequestTemplate> templates, decltype(Requests::error) error,
                           TemplateStyle style = {});

}  // namespace tally::sim
