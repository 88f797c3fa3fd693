#include "client/admin/finding.h"

namespace raftkv::client {

std::vector<Finding> parse_findings(const Reply& reply) {
  std::vector<Finding> findings;
  for (const Reply& fields : reply.elements) {
    Finding finding;
    for (size_t i = 0; i + 1 < fields.elements.size(); i += 2) {
      const std::string& name = fields.elements[i].text;
      const Reply& value = fields.elements[i + 1];
      if (name == "severity") finding.severity = value.text;
      if (name == "rule") finding.rule = rule_named(value.text);
      if (name == "rule" && finding.rule == Rule::kUnknown) finding.unknown_rule = value.text;
      if (name == "awaits") finding.awaits = value.text;
      if (name == "node") finding.node = static_cast<uint64_t>(value.integer);
      if (name == "what") finding.what = value.text;
      if (name == "advice") finding.advice = value.text;
    }
    if (!finding.severity.empty()) findings.push_back(std::move(finding));
  }
  return findings;
}

}  // namespace raftkv::client
