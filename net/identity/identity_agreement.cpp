#include "net/identity/identity_agreement.h"

#include <vector>

#include "core/check.h"

namespace tally {

IdentityRecord IdentityAgreement::next_record(const Self& self, const Members& members) const {
  const auto& [own, term] = self.report;
  if (own.is_settled) return own;
  IdentityRecord newest = own;
  std::vector<NodeId> in_term{self.id};
  std::vector<NodeId> agreeing{self.id};
  for (const auto& [peer, report] : reports_) {
    if (report.term == term) in_term.push_back(peer);
    const IdentityRecord& record = report.record;
    if (record.value == 0) continue;
    if (record.is_settled) return record;
    if (record == own) agreeing.push_back(peer);
    if (record.term > newest.term && record.term <= term) newest = record;
  }
  if (members.list().empty()) return own;
  if (own.value != 0 && members.has_quorum(agreeing)) return {own.value, own.term, true};
  if (newest.value != 0 && newest.term == term) return newest;
  if (!self.is_leader || !members.has_quorum(in_term)) return own;
  CHECK(self.fresh_value != 0);
  return {newest.value != 0 ? newest.value : self.fresh_value, term, false};
}

}  // namespace tally
