// What the fuzz targets for JSON require of each text that a parser yields.
#pragma once

#include "storage/data/json/parser.h"
#include "storage/data/json/text.h"
#include "storage/data/type/json.h"
#include "tests/fuzz/seeds.h"

namespace raftkv::fuzz {

inline void require_canonical(const data::json::Parsed& parsed) {
  std::string laid_out;
  require(data::json::append_with_layout(laid_out, parsed.text, {"\t", "\n", " "}, SIZE_MAX),
          "a text has a layout");
  const auto again = data::json::parse(laid_out);
  require(again && again->text == parsed.text, "a canonical text is parsed to itself");

  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  data::Json::Editor document(trees, lazy_free);
  document.assign(parsed.text);
  require(document.root().text() == parsed.text, "the records have the text");
  require(document.root().text_bytes() == parsed.text.size(), "the headers have its length");
  require(equal(document.root(), data::json::Value(parsed.text), data::json::Numbers::kByValue),
          "a document equals its text");
}

}  // namespace raftkv::fuzz
