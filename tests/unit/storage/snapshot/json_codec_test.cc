#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "storage/data/type/json.h"
#include "storage/snapshot/format/cbor.h"
#include "storage/snapshot/rdb/rdb_encoder.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::storage {
namespace {

using namespace std::string_literals;  // NOLINT(google-build-using-namespace): bytes with zeros

// A payload without its footer.
std::string json_frame(char version, const std::string& field, const std::string& more = "") {
  std::string frame = "\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c"s + version + "\x05";
  append_rdb_length(frame, field.size());
  return frame + field + more + '\0';
}

// The text of the document, or the error.
std::string restored_json(std::string payload) {
  append_footer(payload);
  const auto value = restore_value(payload);
  return value ? data::view_of<data::Json>(*value).root().text() : value.error().text;
}

std::string text_of_cbor(const std::string& bytes) {
  const auto parsed = parse_cbor(bytes);
  return parsed ? parsed->text : "refused";
}

TEST(JsonCodec, WritesTheTextAsAllModulesReadIt) {
  std::string payload = json_frame(3, R"({"a":[1,2.5]})");
  append_footer(payload);
  EXPECT_EQ(dump_value(*restore_value(payload)).str(), payload);
}

TEST(JsonCodec, ReadsEachVersion) {
  EXPECT_EQ(restored_json(json_frame(2, "[1]", "\x02\0"s)), "[1]");
  EXPECT_EQ(restored_json(json_frame(2, "[1]", "\x02\x01\x05\x01i\x05\x01j")), "[1]");
  EXPECT_EQ(restored_json(json_frame(3, "[ 1.50 ]")), "[1.5]");
  EXPECT_EQ(restored_json(json_frame(4, "\xa1\x61k\x82\xf5\xf6")), R"({"k":[true,null]})");
}

TEST(JsonCodec, RefusesWhatIsNoDocumentOfOurs) {
  using testing::HasSubstr;
  EXPECT_THAT(restored_json(json_frame(3, "[1")), HasSubstr("invalid JSON document"));
  EXPECT_THAT(restored_json(json_frame(3, std::string(128, '['))), HasSubstr("127 levels"));
  EXPECT_THAT(restored_json(json_frame(4, std::string(99'999, '\x81'))), HasSubstr("127 levels"));
}

TEST(Cbor, ReadsNumbersOfEachWidth) {
  EXPECT_EQ(text_of_cbor("\x84\x17\x19\x03\xe8\x38\x63\x1b" + std::string(8, '\xff')),
            "[23,1000,-100,18446744073709551615]");
  EXPECT_EQ(text_of_cbor("\x84\xf9\x3e\x00\xf9\x00\x01\xfa\x47\xc3\x50\x00"s +
                         "\xfb\x3f\xf1\x99\x99\x99\x99\x99\x9a"),
            "[1.5,5.960464477539063e-8,100000.0,1.1]");
}

TEST(Cbor, TypedArraysHaveTheShortestDecimalsOfTheirPrecision) {
  EXPECT_EQ(text_of_cbor("\xd8\x48\x42\x01\xff"), "[1,-1]");
  EXPECT_EQ(text_of_cbor("\xd8\x45\x42\x01\xff"), "[65281]");
  EXPECT_EQ(text_of_cbor("\xd8\x54\x44\x48\x42\x00\xc0"s), "[3.14,-2.0]");
  EXPECT_EQ(text_of_cbor("\xd8\x55\x44\x9a\x99\x99\x3e"), "[0.3]");
  EXPECT_EQ(text_of_cbor("\xda\x00\x01\x00\x00\x42\x8d\x3f"s), "[1.1]");
}

TEST(Cbor, RefusesWhatIsDamagedOrNotJson) {
  for (const std::string& bytes :
       {""s, "\x01\x01"s, "\x82\x01"s, "\x9f\xff"s, "\x41x"s, "\x61\xff"s, "\xa1\x01\x01"s, "\xf7"s,
        "\xc1\x01"s, "\xd8\x45\x41\x01"s, "\x9b" + std::string(8, '\xff'),
        "\x3b" + std::string(8, '\xff')}) {
    EXPECT_EQ(text_of_cbor(bytes), "refused") << testing::PrintToString(bytes);
  }
}

}  // namespace
}  // namespace raftkv::storage
