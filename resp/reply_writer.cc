#include "resp/reply_writer.h"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "resp/double_text.h"

namespace raftkv::resp {
namespace {

// CR and LF in the text become spaces, because they would end the line. An error or a status may
// contain text that a client has sent.
void append_line(std::string& out, char mark, std::string_view text) {
  out.push_back(mark);
  const size_t start = out.size();
  out.append(text);
  for (size_t i = start; i < out.size(); ++i) {
    if (out[i] == '\r' || out[i] == '\n') out[i] = ' ';
  }
  out.append(kCrlf);
}

}  // namespace

void ReplyWriter::header(char mark, int64_t number) {
  char line[1 + 20 + 2];
  line[0] = mark;
  char* end = line + 1;
  if (number >= 0 && number <= 9) {
    *end++ = static_cast<char>('0' + number);
  } else {
    end = std::to_chars(end, line + sizeof line, number).ptr;
  }
  *end++ = '\r';
  *end++ = '\n';
  text().append(line, static_cast<size_t>(end - line));
}

void ReplyWriter::simple(std::string_view line) {
  append_line(text(), '+', line);
}

void ReplyWriter::error(std::string_view line) {
  append_line(text(), '-', line);
}

void ReplyWriter::integer(int64_t value) {
  header(':', value);
}

void ReplyWriter::bulk(std::string_view bytes) {
  // Most elements are short, and one resize is faster than three appends.
  constexpr size_t kShortBytes = 99;
  if (bytes.size() <= kShortBytes) {
    std::string& out = text();
    const size_t before = out.size();
    out.resize_and_overwrite(before + sizeof "$99\r\n\r\n" + bytes.size(),
                             [&](char* begin, size_t) {
                               char* end = begin + before;
                               *end++ = '$';
                               end = std::to_chars(end, end + 2, bytes.size()).ptr;
                               end = std::copy_n("\r\n", 2, end);
                               end = std::ranges::copy(bytes, end).out;
                               return static_cast<size_t>(std::copy_n("\r\n", 2, end) - begin);
                             });
    return;
  }
  header('$', static_cast<int64_t>(bytes.size()));
  // Reserve the full size first, or appending the final CRLF could double a long reply's buffer.
  const size_t size = text().size() + bytes.size() + 2;
  if (size > text().capacity()) text().reserve(size);
  text().append(bytes);
  text().append(kCrlf);
}

void ReplyWriter::bulk(std::string_view head, ReplyBuffer::Owner owner, std::string_view shared,
                       std::string_view tail) {
  header('$', static_cast<int64_t>(head.size() + shared.size() + tail.size()));
  text().append(head);
  out_->append_shared(std::move(owner), shared);
  text().append(tail).append(kCrlf);
}

void ReplyWriter::bulk_integer(int64_t value) {
  char digits[20];
  const auto end = std::to_chars(digits, digits + sizeof digits, value);
  bulk({digits, static_cast<size_t>(end.ptr - digits)});
}

void ReplyWriter::null() {
  text().append(protocol_ == Protocol::kResp3 ? "_\r\n" : "$-1\r\n");
}

void ReplyWriter::null_array() {
  text().append(protocol_ == Protocol::kResp3 ? "_\r\n" : "*-1\r\n");
}

void ReplyWriter::array(size_t count) {
  header('*', static_cast<int64_t>(count));
}

void ReplyWriter::map(size_t pairs) {
  if (protocol_ == Protocol::kResp3) {
    header('%', static_cast<int64_t>(pairs));
  } else {
    array(2 * pairs);
  }
}

void ReplyWriter::set(size_t count) {
  header(protocol_ == Protocol::kResp3 ? '~' : '*', static_cast<int64_t>(count));
}

void ReplyWriter::push(size_t count) {
  header(protocol_ == Protocol::kResp3 ? '>' : '*', static_cast<int64_t>(count));
}

void ReplyWriter::boolean(bool value) {
  if (protocol_ == Protocol::kResp3) {
    text().append(value ? "#t\r\n" : "#f\r\n");
  } else {
    integer(value ? 1 : 0);
  }
}

void ReplyWriter::double_value(double value) {
  const DoubleText number(value);
  if (protocol_ == Protocol::kResp2) return bulk(number.view());
  text().push_back(',');
  text().append(number.view());
  text().append(kCrlf);
}

void ReplyWriter::big_number(std::string_view digits) {
  if (protocol_ == Protocol::kResp2) return bulk(digits);
  append_line(text(), '(', digits);
}

void ReplyWriter::verbatim(std::string_view format, std::string_view bytes) {
  if (format.size() != 3) {
    std::fprintf(stderr, "ReplyWriter::verbatim: a format has 3 characters, this one %zu\n",
                 format.size());
    std::abort();
  }
  if (protocol_ == Protocol::kResp2) return bulk(bytes);
  header('=', static_cast<int64_t>(format.size() + 1 + bytes.size()));
  text().append(format);
  text().push_back(':');
  text().append(bytes);
  text().append(kCrlf);
}

}  // namespace raftkv::resp
