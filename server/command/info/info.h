// INFO: its sections, and how they are written.
#pragma once

#include <fmt/format.h>

#include <concepts>
#include <initializer_list>
#include <iterator>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "server/command/core/host.h"

namespace raftkv::server {

// A numeric field of INFO, as it is exported to the metrics.
struct InfoNumber {
  std::string field;  // "used_memory", or "raft_peer.lag" for an InfoRecordField
  std::string label;  // InfoRecordSubject::label, such as "2"; empty for other numbers
  double value = 0;
};

// What a line with several values describes, such as peer 2.
struct InfoRecordSubject {
  std::string_view kind;
  std::string_view label;
};

// One value in the line of an InfoRecordSubject: "lag=0".
struct InfoRecordField {
  std::string_view name;
  std::variant<uint64_t, double, std::string> value;
};

// The text of one or more sections: "# Title", then "name:value" lines; blank lines between
// sections.
class InfoText {
 public:
  InfoText() = default;
  // Also appends all numbers to `numbers`, which must outlive this object.
  explicit InfoText(std::vector<InfoNumber>& numbers) : numbers_(&numbers) {}

  void title(std::string_view name) {
    if (!text_.empty()) text_ += "\r\n";
    fmt::format_to(std::back_inserter(text_), "# {}\r\n", name);
  }
  template <typename Value>
  void field(std::string_view name, const Value& value) {
    if constexpr (std::convertible_to<Value, std::string_view>) {
      line(name, value);
    } else {
      line(name, fmt::to_string(value));
    }
    if constexpr (std::integral<Value>) add_number(name, {}, static_cast<double>(value));
  }
  // Writes a field with two decimal places, as Redis prints ratios.
  void ratio(std::string_view name, double value) { decimal(name, value, 2); }
  void decimal(std::string_view name, double value, int digits) {
    fmt::format_to(std::back_inserter(text_), "{}:{:.{}f}\r\n", name, value, digits);
    add_number(name, {}, value);
  }
  // Writes a line with several values, such as "raft_peer0:id=2,lag=0".
  void record(std::string_view name, const InfoRecordSubject& subject,
              std::initializer_list<InfoRecordField> parts);
  // A number of bytes, and a second, human-readable line ("1.50M").
  void bytes(std::string_view name, uint64_t value);

  const std::string& text() const { return text_; }

 private:
  void line(std::string_view name, std::string_view value);
  void add_number(std::string_view name, std::string_view label, double value) {
    if (numbers_ != nullptr) numbers_->push_back({std::string(name), std::string(label), value});
  }

  std::string text_;
  std::vector<InfoNumber>* numbers_ = nullptr;
};

// "1.50M", as Redis writes sizes for people.
std::string human_bytes(uint64_t bytes);

struct InfoSource {
  Host& host;
  const ClientState& client;
};

struct InfoSection {
  std::string_view title;
  bool by_default;  // part of INFO without arguments
  void (*write)(const InfoSource& source, InfoText& text);
};

// In the order in which INFO prints them.
std::span<const InfoSection> info_sections();

void write_info_server(const InfoSource& source, InfoText& text);  // info_process.cc
void write_info_memory(const InfoSource& source, InfoText& text);
void write_info_cpu(const InfoSource& source, InfoText& text);
void write_info_clients(const InfoSource& source, InfoText& text);  // info_activity.cc
void write_info_persistence(const InfoSource& source, InfoText& text);
void write_info_stats(const InfoSource& source, InfoText& text);
void write_info_commandstats(const InfoSource& source, InfoText& text);
void write_info_latencystats(const InfoSource& source, InfoText& text);
void write_info_errorstats(const InfoSource& source, InfoText& text);
void write_info_keyspace(const InfoSource& source, InfoText& text);
void write_info_replication(const InfoSource& source, InfoText& text);  // info_cluster.cc
void write_info_cluster(const InfoSource& source, InfoText& text);
void write_info_raft(const InfoSource& source, InfoText& text);

// The first fields of the Persistence section.
void write_info_loading(bool loading, const std::optional<LoadStatus>& load, uint64_t wall_us,
                        InfoText& text);

// 32 hexadecimal digits.
std::string digest_text(const data::Keyspace::Digest& digest);

// When the newest snapshot was finished or, before the first one, when the process started: Unix
// seconds, as LASTSAVE returns it.
uint64_t last_save_s(const Host& host);

// The text for INFO with these section names, in any case; none means the default ones. "all" and
// "everything" mean all of them; a name that does not exist adds nothing.
std::string info_text(const InfoSource& source, Args sections);
bool asks_for_section(Args sections, const InfoSection& section);
// All numbers of all sections.
std::vector<InfoNumber> info_numbers(const InfoSource& source);

void info(LocalContext& context);

}  // namespace raftkv::server
