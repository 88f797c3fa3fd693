#include "client/cli/failure.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "client/cli/known_error.h"

namespace raftkv::client {
namespace {

struct ErrorStyle {
  std::string_view name;    // in JSON
  std::string_view prefix;  // in text
  std::string_view advice;
  int exit_code;
};

ErrorStyle error_style_of(ErrorCode code) {
  switch (code) {
    case ErrorCode::kTimedOut:
      return {"deadline", "",
              "; nothing was changed. Is a majority of the nodes up? See: "
              "raftkv-cli status",
              kExitFailed};
    case ErrorCode::kUnreachable:
      return {"no_nodes", "", "; check --nodes, and that the nodes run", kExitFailed};
    case ErrorCode::kOutcomeUnknown:
      return {"outcome_unknown", "outcome unknown: ", "", kExitUnknown};
    default:
      return {"server", "the server refused: ", "", kExitFailed};
  }
}

}  // namespace

int report_failure(const Console& console, bool json, std::string_view command, const Error& error,
                   std::string_view unknown_advice) {
  const ErrorStyle style = error_style_of(error.code);
  if (json) {
    const nlohmann::json object = {{"ok", false}, {"kind", style.name}, {"error", error.text}};
    console.out(object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n");
    return style.exit_code;
  }
  const std::string_view about_password = password_advice(error.text);
  const std::string advice =
      about_password.empty() ? std::string(style.advice) : fmt::format("; {}", about_password);
  std::string text =
      fmt::format("raftkv-cli {}: {}{}{}", command, style.prefix, error.text, advice);
  if (style.exit_code == kExitUnknown) text += fmt::format("; {}", unknown_advice);
  console.err(text + "\n");
  return style.exit_code;
}

}  // namespace raftkv::client
