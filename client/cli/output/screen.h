// Fills the terminal with a text that is redrawn in place. The destructor restores the user's
// screen, cursor and keyboard mode.
#pragma once

#include <termios.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "client/io_loop.h"

namespace raftkv::client {

// One line on the screen. The severities good, warning and error give it a colour.
struct ScreenLine {
  std::string text;
  std::string_view severity{};
};

// Only one object may exist, and only the thread that made it may use it. Threads that are started
// while it exists do not get the signals for which it waits.
class Screen {
 public:
  enum class Event : uint8_t { kTimeIsUp, kResized, kEnd };

  // Standard output must be a terminal.
  Screen();
  ~Screen();
  Screen(const Screen&) = delete;
  Screen& operator=(const Screen&) = delete;

  size_t columns() const { return columns_; }
  size_t rows() const { return rows_; }
  // Replaces the whole screen in one step, to avoid flicker. Clips what does not fit.
  void draw(const std::vector<ScreenLine>& lines);
  // kEnd: `q`, Ctrl-C, or a signal that ends the process.
  Event wait(Deadline deadline);

 private:
  void read_terminal_size();

  size_t columns_ = 80;
  size_t rows_ = 24;
  bool colours_;
  termios saved_termios_{};
  bool reads_keyboard_ = false;  // standard input is a terminal, too
  sigset_t saved_signal_mask_{};
  int signals_ = -1;  // a signalfd
};

// The first `columns` characters of a line of UTF-8. Control characters are replaced by '?'.
std::string clipped(std::string_view text, size_t columns);
// Breaks `text` between words into lines of at most `columns` characters.
std::vector<std::string> wrapped(std::string_view text, size_t columns);

}  // namespace raftkv::client
