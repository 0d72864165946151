#include "sim/programs/process/kernel/refusals.h"

#include <cstring>

#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {

int Refusals::add(const std::string& what, int error) {
  const int command = kernel_.current != nullptr ? kernel_.current->process->command : 0;
  counts_[what] = std::max(counts_[what], ++counts_by_command_[{command, what}]);
  if (command == 0) errors_[what] = error;
  firsts_.try_emplace(what, Moment{kernel_.call_count, kernel_.now_ns(), disk_trouble_count_});
  return -error;
}

void Refusals::add_host(const std::string& host) {
  const std::string what = "the host " + host;
  hosts_[what] = host;
  add(what, ENETUNREACH);
}

bool Refusals::is_recent(const Moment& when) const {
  return kernel_.call_count <= when.call_count + 1000 &&
         kernel_.now_ns() <= when.ns + kSecondNs / 10 &&
         disk_trouble_count_ <= when.disk_trouble_count;
}

void Refusals::blame_recent() {
  for (const auto& [what, when] : firsts_) {
    if (!is_recent(when)) continue;
    ++kernel_.lacks[what];
    kernel_.remark("the program fails just after it has found that the simulator lacks " + what);
  }
}

void Refusals::forget_recent() {
  std::erase_if(firsts_, [&](const auto& one) { return is_recent(one.second); });
}

void Refusals::shift_times(int64_t by_ns) {
  for (auto& entry : firsts_) entry.second.ns += by_ns;
}

std::vector<std::string> Refusals::quoted_in(std::string_view text) const {
  std::vector<std::string> quoted;
  for (const auto& [what, error] : errors_) {
    // Other errors, such as EINVAL, have many causes. Go begins each text with a small letter.
    const bool means_lack = error == ENOSYS || error == ENOTSUP || error == EAFNOSUPPORT ||
                            error == EPROTONOSUPPORT || error == ENOPROTOOPT;
    const bool quotes_error = (means_lack || kernel_.policies().reports_all_lacks) &&
                              text.find(std::strerror(error) + 1) != text.npos;
    if (quotes_error || (hosts_.contains(what) && text.find(hosts_.at(what)) != text.npos))
      quoted.push_back(what);
  }
  return quoted;
}

bool Refusals::does_without(const std::string& what) const {
  const auto first = firsts_.find(what);
  return first != firsts_.end() && !is_recent(first->second) && errors_.contains(what) &&
         !kernel_.lacks.contains(what);
}

}  // namespace tally::sim::os
