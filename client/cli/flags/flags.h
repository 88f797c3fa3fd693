// Parses the flags of a subcommand: `--name value` or `--name=value`. Each is declared once, with
// its type, limits and help. Names have underscores, like the server's; dashes are accepted, too.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::client {

class Flags {
 public:
  // Each function declares a flag that is read into a variable. The variable holds the default and
  // must outlive this object. `help` is plain text without line breaks. A default is added to it.
  void text(std::string_view name, std::string* value, std::string_view help);
  void required_text(std::string_view name, std::string* value, std::string_view help);
  // Like text(), for a flag that may be given several times.
  void texts(std::string_view name, std::vector<std::string>* values, std::string_view help);
  // Like required_text(), but the user may give the value without the name.
  void argument(std::string_view name, std::string* value, std::string_view help);
  // Like argument(), for one or more values.
  void arguments(std::string_view name, std::vector<std::string>* values, std::string_view help);
  void number(std::string_view name, int64_t* value, int64_t min, int64_t max,
              std::string_view help);
  void required_number(std::string_view name, int64_t* value, int64_t min, int64_t max,
                       std::string_view help);
  // The id of a node, as a number or as the tables show it ("n2").
  void node_id(std::string_view name, int64_t* id, std::string_view help);
  void required_node_id(std::string_view name, int64_t* id, std::string_view help);
  // "90s", "15m", "6h" or "7d"; `zero_word`, if there is one, stands for 0. The variable stays
  // empty if the flag is not given, so `help` must name the default.
  void duration(std::string_view name, std::optional<std::chrono::seconds>* value,
                std::string_view help, std::string_view zero_word = "");
  void decimal(std::string_view name, double* value, double min, double max, std::string_view help);
  void toggle(std::string_view name, bool* value, std::string_view help);  // true if it is given

  // The error names the flag and says what is allowed.
  [[nodiscard]] Result<> parse(std::span<const std::string> args);

  bool has(std::string_view name) const;

  // One paragraph for each flag, in the order of declaration.
  std::string help() const;

 private:
  struct Flag {
    std::string name;
    std::string help;
    std::string kind;  // stands for the value in the help: "N"; empty for a toggle
    bool required = false;
    bool positional = false;  // may be given without its name
    bool repeatable = false;
    bool given = false;
    std::function<bool(const std::string&)> set;
    std::string allowed;  // "a number from 1 to 10"
  };

  Flag& add(std::string_view name, std::string_view help, std::string_view kind);
  Flag& add_number(std::string_view name, int64_t* value, int64_t min, int64_t max,
                   std::string_view help);

  Flag* find(std::string_view name);
  Flag* next_positional();
  std::string unknown(std::string_view name) const;

  std::vector<Flag> flags_;
};

}  // namespace raftkv::client
