// Bloom filters: the fields that RedisBloom writes since its release 2.2.

#include "storage/data/type/bloom.h"

#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/module.h"

namespace raftkv::storage {
namespace {

using data::Bloom;

constexpr uint16_t kBloomVersions[] = {4};

void encode_bloom(const data::ValueRef& value, RdbEncoder& out) {
  const auto bloom = data::view_of<Bloom>(value);
  const auto [chain, filters] = bloom.header();
  ModuleWriter fields(out, Bloom::kType, kBloomVersions[0]);
  fields.number(chain.items);
  fields.number(chain.filters);
  fields.number(chain.options);
  fields.number(chain.expansion);
  uint64_t offset = 0;
  for (const Bloom::Filter& filter : filters) {
    fields.number(filter.capacity);
    fields.real(filter.error);
    fields.number(filter.hashes);
    fields.real(filter.bits_per_item);
    fields.number(filter.bits);
    fields.number(filter.power_of_two);
    fields.string_in_parts(filter.bytes, [&](uint64_t from, uint64_t size) {
      return bloom.read(offset + from, size);
    });
    fields.number(filter.items);
    offset += filter.bytes;
  }
  fields.end();
}

// Reads the fields of one value, and builds it.
class BloomDecoder {
 public:
  explicit BloomDecoder(ValueInput& input) : input_(input) {}

  bool decode(data::ValueRef& value) {
    const auto items = number<uint64_t>();
    const auto filters = number<uint32_t>();
    header_.chain.options = number<uint32_t>();
    header_.chain.expansion = number<uint32_t>();
    bloom_.create(header_.chain);
    while (header_.filters.size() != filters && good()) decode_filter();
    if (!good()) return !input_.bytes.failed();
    if (filters == 0 || items != header_.chain.items) return input_.refuse(kDamaged);
    value = data::ValueRef(Bloom::kType, std::move(trees_));
    return true;
  }

 private:
  static constexpr char kDamaged[] = "invalid Bloom filter header";

  bool good() const { return !input_.bytes.failed() && input_.unsupported.empty(); }

  // These two return 0 once the input has failed.
  template <typename T>
  T number() {
    uint64_t value = 0;
    if (fields_.number(value) && value != static_cast<T>(value)) input_.refuse(kDamaged);
    return static_cast<T>(value);
  }
  double real() {
    double value = 0;
    return fields_.real(value) ? value : 0;
  }

  void decode_filter() {
    Bloom::Filter& filter = header_.filters.emplace_back();
    filter.capacity = number<uint64_t>();
    filter.error = real();
    filter.hashes = number<uint32_t>();
    filter.bits_per_item = real();
    filter.bits = number<uint64_t>();
    filter.power_of_two = number<uint8_t>();
    filter.bytes = filter.bits / 8;
    if (!check_header() || !decode_bitmap(filter)) return;
    filter.items = number<uint64_t>();
    header_.chain.items += filter.items;
    if (check_header()) bloom_.count_items(filter.items);
  }

  // The bitmap grows only as its bytes arrive, so that a forged size can't cause a huge allocation.
  bool decode_bitmap(const Bloom::Filter& filter) {
    bloom_.append_header(filter);
    uint64_t bytes = 0;
    const bool read = fields_.string_in_parts([&](std::string_view part) {
      if (bytes + part.size() <= filter.bytes) bloom_.append_bits(bytes, part);
      bytes += part.size();
    });
    return read &&
           (bytes == filter.bytes || input_.refuse("Bloom filter bitmap has the wrong size"));
  }

  // Checks what was read so far.
  bool check_header() {
    if (!good()) return false;
    const auto problem = header_.problem();
    if (problem == Bloom::Problem::kDamaged) input_.refuse(kDamaged);
    if (problem == Bloom::Problem::kOldFormat)
      input_.unsupported = "with a Bloom filter created by a RedisBloom version older than 2.2";
    if (problem == Bloom::Problem::kTooLarge)
      input_.unsupported = "with a Bloom filter larger than 512 MiB";
    return !problem;
  }

  ValueInput& input_;
  ModuleReader fields_{input_.bytes};
  Bloom::Header header_;
  data::Trees trees_;
  data::LazyFreeQueue lazy_free_;
  Bloom::Editor bloom_{trees_, lazy_free_};
};

bool decode_bloom(ValueInput& input, data::ValueRef& value) {
  return BloomDecoder(input).decode(value);
}

}  // namespace

const TypeCodec kBloomCodec = {.type = Bloom::kType,
                               .module_versions = kBloomVersions,
                               .code = module_code,
                               .encode = encode_bloom,
                               .decode = decode_bloom};

}  // namespace raftkv::storage
