// The import from a running Redis.
#include <fmt/format.h>

#include <utility>

#include "client/cli/migrate/import.h"
#include "client/cli/migrate/import_writer.h"
#include "storage/snapshot/rdb_payload.h"
#include "storage/snapshot/rdb_reader.h"

namespace raftkv::client {
namespace {

// Each function that returns a bool returns false if the import must end.
class LiveImport {
 public:
  LiveImport(RedisSource& source, const ImportPlan& plan, ImportWriter& writer)
      : source_(source), plan_(plan), writer_(writer) {}

  bool copy_all() {
    // Errors that can be found early come before the first write.
    const auto libraries = source_.libraries();
    if (!libraries && !plan_.skip_unsupported) {
      return fail(libraries.error() + " (--skip-unsupported leaves functions out)");
    }
    if (!libraries) writer_.leave_out_libraries(libraries.error());
    for (const auto& [database, keys] : source_.databases()) {
      if (!writer_.require_database(database)) return false;
    }
    for (const auto& [database, keys] : source_.databases()) {
      if (!copy_database(database)) return false;
    }
    for (const std::string& code : libraries.value_or(std::vector<std::string>())) {
      if (!writer_.take_library(code)) return false;
    }
    return true;
  }

 private:
  using Keys = std::span<const RedisSource::Key>;

  bool copy_database(uint32_t database) {
    std::string cursor = "0";
    do {
      const auto page = source_.scan(database, cursor, plan_.pipeline);
      if (!page) return fail(page.error());
      for (Keys rest = page->keys; !rest.empty();) {
        const Keys batch = first_batch(rest);
        if (!copy_keys(database, batch)) return false;
        rest = rest.subspan(batch.size());
      }
      cursor = page->cursor;
    } while (cursor != "0");
    return true;
  }

  // Both the source and this process hold all dumps of a batch in memory.
  Keys first_batch(Keys keys) const {
    size_t count = 0;
    uint64_t bytes = 0;
    while (count < keys.size() && std::cmp_less(count, plan_.pipeline) &&
           bytes < ImportWriter::kBatchBytesMax) {
      bytes += keys[count++].bytes;
    }
    return keys.first(count);
  }

  bool copy_keys(uint32_t database, Keys keys) {
    const auto dumps = source_.dump(keys);
    if (!dumps) return fail(dumps.error());
    for (size_t i = 0; i < keys.size(); ++i) {
      const RedisSource::Dump& dump = (*dumps)[i];
      if (dump.payload.empty()) {
        writer_.count_expired();
      } else if (!copy_key(database, keys[i].name, dump)) {
        return false;
      }
    }
    return true;
  }

  // The payload is decoded here, because the writer compares values in the cluster's encoding.
  bool copy_key(uint32_t database, const std::string& name, const RedisSource::Dump& dump) {
    const auto value = storage::restore_value(dump.payload);
    if (!value) return leave_out(database, name, value.error());
    return writer_.take({.database = database,
                         .name = name,
                         .expiry_ms = dump.expiry_ms,
                         .string = value->string(),
                         .container = value->type() == data::Type::kString ? nullptr : &*value});
  }

  bool leave_out(uint32_t database, const std::string& name, const storage::PayloadError& error) {
    const bool unsupported = error.kind == storage::PayloadError::Kind::kUnsupported;
    if (unsupported && plan_.skip_unsupported) {
      writer_.unsupported().add_key(error.text, name, database);
      return true;
    }
    return fail(fmt::format(
        "the key {} in database {} can't be imported: {}", storage::printable_key(name), database,
        unsupported ? "RaftKV can't hold keys " + error.text + ". --skip-unsupported leaves it out"
                    : error.text));
  }

  bool fail(std::string error) { return writer_.fail(std::move(error), false); }

  RedisSource& source_;
  const ImportPlan& plan_;
  ImportWriter& writer_;
};

}  // namespace

ImportOutcome import_live(RedisSource& source, const ImportPlan& plan,
                          const ImportProgress& progress) {
  ImportWriter writer(plan, progress, source.expiry_slack_ms());
  LiveImport(source, plan, writer).copy_all();
  return writer.finish();
}

}  // namespace raftkv::client
