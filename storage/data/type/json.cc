#include "storage/data/type/json.h"

#include "storage/data/edit_watcher.h"
#include "storage/data/json/text.h"

namespace raftkv::data {
namespace {

bool begins_json_container(std::string_view text) {
  return text[0] == '[' || text[0] == '{';
}

// Appends what `change` makes of a packed value.
void append_changed_json(std::string& out, const json::Value& old,
                         const json::Patch::Change& change) {
  if (!change.replacement.empty()) {
    out += change.replacement;
    return;
  }
  const auto append_inserted = [&] {
    for (const json::Value& child : change.inserted) child.append_as_child(out);
  };
  out += old.packed_text().front();
  auto changed = change.children.begin();
  for (json::Children at(old); at; at.next()) {
    if (at.index() == change.insert_at) append_inserted();
    const bool is_changed = changed != change.children.end() && changed->first == at.index();
    const json::Patch::Change* child = is_changed ? &(changed++)->second : nullptr;
    if (!change.keeps(at.index()) || (is_changed && child->erased)) continue;
    at->append_as_child(out);
    if (!is_changed) continue;
    out.resize(out.size() - at->text_bytes());
    append_changed_json(out, *at, *child);
    if (changed == change.children.end() && change.inserted.empty() && !change.trims()) {
      out += at.rest();
      return;
    }
  }
  if (change.insert_at == json::Patch::kEnd) append_inserted();
  out += old.packed_text().back();
}

}  // namespace

void Json::Editor::assign(std::string_view text) {
  if (exists()) {
    replace(root(), "", text);
  } else {
    records_ = BTree(Form{Order::kRank, ValueForm::kNone}, {text.substr(0, json::kPackedBytesMax)});
    insert(0, "", text);
  }
  notify_watcher<&EditWatcher::json_changed>(this, nullptr);
}

void Json::Editor::apply(const json::Patch& patch) {
  apply(patch.root());
  if (exists()) notify_watcher<&EditWatcher::json_changed>(this, &patch);
}

json::Extent Json::Editor::apply(const Change& change) {
  const json::Value old = value_of(change);
  json::Extent difference = -old.extent();
  if (change.erased) {
    records_.erase(change.rank, old.extent().records, lazy_free_);
    return difference;
  }
  if (!change.replacement.empty()) {
    replace(old, change.name, change.replacement);
  } else if (old.is_packed()) {
    std::string text;
    text.reserve(old.text_bytes() + 32);  // most changes add less
    append_changed_json(text, old, change);
    replace(old, change.name, text);
  } else {
    change_children(change, old);
  }
  return difference += value_of(change).extent();
}

void Json::Editor::change_children(const Change& change, const json::Value& old) {
  const char bracket = old.is_array() ? '[' : '{';
  json::Extent content = old.content();
  const auto add = [&](const json::Extent& difference) {
    if (difference.children == 0 && difference.records == 0 && difference.bytes == 0) return;
    content += difference;
    records_.replace(records_.at(change.rank), header(change.name, bracket, content));
  };
  // From the last child to the first, so that the ranks of the others stay valid.
  json::Extent changed;
  for (auto at = change.children.rbegin(); at != change.children.rend(); ++at)
    changed += apply(at->second);
  add(changed);

  if (change.trims()) add(trim(change));

  const uint32_t rank = change.insert_at == json::Patch::kEnd
                            ? change.rank + 1 + content.records
                            : value_of(change).element(change.insert_at)->rank();
  json::Extent inserted;
  for (const json::Value& child : change.inserted) {
    std::string_view text = child.packed_text();
    inserted += insert(rank + inserted.records, child.name(), text);
  }
  add(inserted);

  const json::Value now = value_of(change);
  if (now.text_bytes() <= json::kPackedBytesMax) replace(now, change.name, now.text());
}

json::Extent Json::Editor::trim(const Change& change) {
  json::Extent head;
  json::Extent tail;
  json::Children at(value_of(change));
  for (; at.index() < change.keep_begin; at.next()) head += at->extent();
  at.skip(change.keep_end - change.keep_begin);
  const uint32_t tail_rank = at ? at->rank() : 0;
  for (; at; at.next()) tail += at->extent();
  records_.erase(tail_rank, tail.records, lazy_free_);
  records_.erase(change.rank + 1, head.records, lazy_free_);
  return -(head += tail);
}

void Json::Editor::replace(const json::Value& old, std::string_view name, std::string_view text) {
  if (old.is_packed() && (text.size() <= json::kPackedBytesMax || !begins_json_container(text)))
    return records_.replace(records_.at(old.rank()), record(name, text));
  records_.erase(old.rank(), old.extent().records, lazy_free_);
  insert(old.rank(), name, text);
}

// Inserts the records of the value with which `text` begins, and removes it from `text`.
json::Extent Json::Editor::insert(uint32_t rank, std::string_view name, std::string_view& text) {
  const size_t length = json::length_of_value(
      begins_json_container(text) ? text.substr(0, json::kPackedBytesMax) : text);
  if (length != std::string_view::npos) {
    const json::Value packed(text.substr(0, length), name);
    records_.insert(rank, record(name, packed.packed_text()));
    text.remove_prefix(length);
    return packed.extent();
  }
  const char bracket = text[0];
  json::Extent content;
  records_.insert(rank, header(name, bracket, content));
  do {
    text.remove_prefix(1);
    const std::string_view child_name = bracket == '{' ? json::take_name(text) : "";
    content += insert(rank + 1 + content.records, child_name, text);
  } while (text[0] == ',');
  text.remove_prefix(1);
  records_.replace(records_.at(rank), header(name, bracket, content));
  return json::Value(records_, rank, !name.empty()).extent();
}

Record Json::Editor::record(std::string_view name, std::string_view text) {
  if (name.empty()) return {text};
  return {scratch_.assign(name).append(1, ':').append(text)};
}

Record Json::Editor::header(std::string_view name, char bracket, const json::Extent& content) {
  scratch_ = name;
  if (!name.empty()) scratch_ += ':';
  json::append_header(scratch_, bracket, content);
  return {scratch_};
}

}  // namespace raftkv::data
