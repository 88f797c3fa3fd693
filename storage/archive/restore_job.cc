#include "storage/archive/restore_job.h"

#include <fmt/format.h>

#include "base/parse_number.h"

namespace raftkv::storage {
namespace {

void for_each_job_field(auto& job, auto visit) {
  visit("from", job.from);
  visit("out", job.out);
  visit("until", job.until);
  visit("before_index", job.before_index);
  visit("shard", job.shard);
  visit("slots", job.slots);
  visit("cluster_id", job.cluster_id);
  visit("plan", job.only_plans);
  visit("list", job.only_lists);
  visit("json", job.json);
}

bool decode_job_field(std::string_view text, std::string& field) {
  field = text;
  return true;
}
bool decode_job_field(std::string_view text, bool& field) {
  field = text == "true";
  return field || text == "false";
}
bool decode_job_field(std::string_view text, auto& number) {
  return parse_number(text, number);
}

}  // namespace

std::vector<std::string> RestoreJob::encode() const {
  std::vector<std::string> arguments = {std::string(kFlag)};
  for_each_job_field(*this, [&](std::string_view name, const auto& field) {
    arguments.push_back(fmt::format("{}={}", name, field));
  });
  return arguments;
}

std::optional<RestoreJob> RestoreJob::decode(std::span<const std::string> arguments) {
  if (arguments.empty() || arguments[0] != kFlag) return std::nullopt;
  RestoreJob job;
  for (const std::string_view argument : arguments.subspan(1)) {
    bool valid = false;
    for_each_job_field(job, [&](const std::string& name, auto& field) {
      if (argument.starts_with(name + "="))
        valid = decode_job_field(argument.substr(name.size() + 1), field);
    });
    if (!valid) return std::nullopt;
  }
  return job;
}

}  // namespace raftkv::storage
