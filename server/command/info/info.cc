#include "server/command/info/info.h"

#include <algorithm>
#include <utility>

#include "server/command/core/local_text.h"
#include "server/command/core/modules.h"

namespace raftkv::server {
namespace {

void write_info_modules(const InfoSource&, InfoText& text) {
  for (const Module* module : listed_modules()) {
    text.field("module", fmt::format("name={},ver={},api=1,filters=0,usedby=[],using=[],options=[]",
                                     module->name, module->version));
  }
}

}  // namespace

bool asks_for_section(Args sections, const InfoSection& section) {
  if (sections.empty()) return section.by_default;
  return std::ranges::any_of(sections, [&](std::string_view name) {
    if (same_word(name, "all") || same_word(name, "everything")) return true;
    if (same_word(name, "default")) return section.by_default;
    return same_word(name, section.title);
  });
}

std::span<const InfoSection> info_sections() {
  static constexpr InfoSection kSections[] = {
      {"Server", true, write_info_server},
      {"Clients", true, write_info_clients},
      {"Memory", true, write_info_memory},
      {"Persistence", true, write_info_persistence},
      {"Stats", true, write_info_stats},
      {"Replication", true, write_info_replication},
      {"CPU", true, write_info_cpu},
      {"Modules", true, write_info_modules},
      {"Commandstats", false, write_info_commandstats},
      {"Errorstats", true, write_info_errorstats},
      {"Latencystats", false, write_info_latencystats},
      {"Cluster", true, write_info_cluster},
      {"Keyspace", true, write_info_keyspace},
      {"Raft", true, write_info_raft},
  };
  return kSections;
}

std::string info_text(const InfoSource& source, Args sections) {
  InfoText text;
  for (const InfoSection& section : info_sections()) {
    if (!asks_for_section(sections, section)) continue;
    text.title(section.title);
    section.write(source, text);
  }
  return text.text();
}

std::vector<InfoNumber> info_numbers(const InfoSource& source) {
  std::vector<InfoNumber> numbers;
  InfoText text(numbers);
  for (const InfoSection& section : info_sections()) section.write(source, text);
  return numbers;
}

void info(LocalContext& context) {
  const InfoSource source{context.host, context.client};
  context.reply.verbatim("txt", info_text(source, context.args.subspan(1)));
}

std::string human_bytes(uint64_t bytes) {
  if (bytes < 1024) return fmt::format("{}B", bytes);
  double value = static_cast<double>(bytes) / 1024;
  std::string_view units = "KMGTP";
  while (value >= 1024 && units.size() > 1) {
    value /= 1024;
    units.remove_prefix(1);
  }
  return fmt::format("{:.2f}{}", value, units.front());
}

void InfoText::line(std::string_view name, std::string_view value) {
  text_.append(name) += ':';
  text_.append(value).append("\r\n");
}

void InfoText::record(std::string_view name, const InfoRecordSubject& subject,
                      std::initializer_list<InfoRecordField> parts) {
  const auto out = std::back_inserter(text_);
  fmt::format_to(out, "{}", name);
  char separator = ':';
  for (const InfoRecordField& part : parts) {
    fmt::format_to(out, "{}{}=", std::exchange(separator, ','), part.name);
    if (const auto* text = std::get_if<std::string>(&part.value)) {
      text_ += *text;
      continue;
    }
    const auto* const ratio = std::get_if<double>(&part.value);
    if (ratio != nullptr) {
      fmt::format_to(out, "{:.2f}", *ratio);
    } else {
      fmt::format_to(out, "{}", std::get<uint64_t>(part.value));
    }
    if (numbers_ == nullptr) continue;
    const double value =
        ratio != nullptr ? *ratio : static_cast<double>(std::get<uint64_t>(part.value));
    add_number(fmt::format("{}.{}", subject.kind, part.name), subject.label, value);
  }
  text_ += "\r\n";
}

void InfoText::bytes(std::string_view name, uint64_t value) {
  field(name, value);
  field(fmt::format("{}_human", name), human_bytes(value));
}

}  // namespace raftkv::server
