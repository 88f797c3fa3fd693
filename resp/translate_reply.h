// Converts replies between RESP2 and RESP3.
#pragma once

#include "resp/reply_writer.h"

namespace raftkv::resp {

// Moves the replies in `reply`, which a ReplyWriter wrote in the protocol `from`, to `to`, in the
// protocol of that writer. From RESP3 to RESP2, maps, sets, doubles, booleans and nulls are
// converted. From RESP2 to RESP3 only nulls are, because the other types can't be recognized.
// `reply` must have complete replies of a ReplyWriter, or the process aborts.
void translate_reply(ReplyBuffer& reply, Protocol from, ReplyWriter& to);

}  // namespace raftkv::resp
