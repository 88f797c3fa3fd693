// Gives arbitrary text to the parser of paths. A path that it accepts must select the same in a
// document's records as in its text, and replacing these values must leave canonical records.
#include "server/command/json/select.h"
#include "tests/fuzz/json_check.h"

namespace {

using namespace raftkv;  // NOLINT(google-build-using-namespace): one file
using data::json::Value;
using fuzz::require;

const std::string kText = R"({"a":[1,2.5,"x\n",null,[true,{"a":"ab"}]],"b":{"c":[")" +
                          std::string(1100, 'c') + R"(",[],-3],"d":[0,")" + std::string(1010, 'd') +
                          R"(",1,2,3,4,5,6]},"":{}})";

bool same_value(const data::json::Node* a, const data::json::Node* b) {
  return a->index == b->index && a->value.text_bytes() == b->value.text_bytes();
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  fuzz::write_seeds_if_asked(
      *argc, *argv,
      {"$..a[-1,0:4:2,::-1,*]", R"(.b['c',"\u0064"].[1])", "$..[?(@.a=~'^a'||!@[0])&&@!=$.a[1]]",
       "$.*[?length(@)>=1&&count(@.*)<3||value(@..a)==null]",
       R"($..[?match(@,'\\p{L}.')||search(@,$.a[2])])"});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const auto path = server::json::parse_path(text);
  if (!path) return 0;
  std::string quoted;
  require(data::json::append_quoted(quoted, text), "a valid path is UTF-8");

  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  data::Json::Editor document(trees, lazy_free);
  document.assign(kText);
  constexpr uint64_t kMatchesMax = 1000;
  const auto matches = server::json::select(path->segments, document.root(), kMatchesMax);
  const auto in_text = server::json::select(path->segments, Value(kText), kMatchesMax);
  if (!matches || !in_text) return 0;
  require(std::ranges::equal(matches->nodes, in_text->nodes, same_value), "the matches are equal");

  data::json::Patch patch;
  for (const data::json::Node* node : matches->nodes) patch.replace(*node, "[10,20,30]");
  if (!patch.empty()) document.apply(patch);
  const std::string changed = document.root().text();
  require(document.root().text_bytes() == changed.size(), "the headers have the new length");
  fuzz::require_canonical({changed});
  return 0;
}
