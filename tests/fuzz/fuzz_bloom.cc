// Gives arbitrary headers to BF.LOADCHUNK, and then uses each accepted filter. A refused header
// must leave no key. An accepted one must come back from BF.SCANDUMP, the filter must find what is
// added, and a snapshot of it must load. fuzz_restore does the like for headers in the form of RDB
// files.
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/memory_ceiling.h"
#include "server/command/bloom/handlers.h"
#include "storage/data/type/bloom.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/fuzz/seeds.h"

namespace {

using namespace raftkv;  // NOLINT(google-build-using-namespace): one file
using data::Bloom;
using fuzz::require;

// A dataset with the one key "k".
class Dataset {
 public:
  // The reply to a command with these arguments after the key.
  std::string run(server::DataHandler handler, std::vector<std::string_view> args) {
    args.insert(args.begin(), {"", "k"});
    resp::ReplyBuffer buffer;
    resp::ReplyWriter reply(buffer);
    server::DataContext context{databases_, 0, clock_, server::Args(args), reply};
    handler(context);
    return buffer.str();
  }
  const data::Entry* entry() { return databases_.at(0).find("k", clock_); }

 private:
  data::Databases databases_{1};
  data::Clock clock_;
};

void use_filter(Dataset& dataset, std::string_view header) {
  require(dataset.run(server::bloom::scandump, {"0"}).contains(header), "the header is kept");
  for (const std::string_view item : {"a", "b", "c"}) {
    if (dataset.run(server::bloom::add, {item}).starts_with('-')) continue;
    require(dataset.run(server::bloom::exists, {item}) == ":1\r\n", "an added item is found");
  }
  require(!dataset.run(server::bloom::info, {}).contains(":-"), "no count is negative");
  const std::string dump = storage::dump_value(data::share(*dataset.entry())).str();
  const auto copy = storage::restore_value(dump);
  require(copy.has_value(), "what was dumped can be restored");
  require(storage::dump_value(*copy).str() == dump, "a filter survives DUMP and RESTORE");
}

std::vector<std::string> seeds() {
  std::vector<std::string> headers;
  for (const std::string_view expansion : {"0", "1", "2"}) {
    Dataset dataset;
    dataset.run(server::bloom::insert,
                {"CAPACITY", "2", "EXPANSION", expansion, "ITEMS", "w", "x", "y", "z"});
    headers.push_back(data::view_of<Bloom>(dataset.entry()).header().serialize());
  }
  return headers;
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  fuzz::write_seeds_if_asked(*argc, *argv, seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string header(data, data + size);
  Dataset dataset;
  // A short header may ask for a large filter, which would only take time.
  MemoryCeiling ceiling(size_t{1} << 20);
  (void)ceiling.guard([&] {
    const bool accepted = dataset.run(server::bloom::loadchunk, {"1", header}) == "+OK\r\n";
    require(accepted == (dataset.entry() != nullptr), "only an accepted header creates the key");
    if (accepted) use_filter(dataset, header);
  });
  return 0;
}
