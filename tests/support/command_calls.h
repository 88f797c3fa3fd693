// Calls of each data command, for tests of what must hold for all of them. StopAndUndo fails if the
// command table has a command that is missing here.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace raftkv::test {

// Calls, separated by commas. LONG and HUGE stand for long texts, DUMP:key for a serialized value.
// The keys are those of calls_that_create_keys(), and `new` is absent.
inline constexpr std::string_view kCallsOfAllCommands =
    "APPEND str LONG, APPEND int x, APPEND new x, DECR int, DECRBY int 3, DELEX str IFNE x, "
    "DELIFEQ int 5, DIGEST str, GET str, GETDEL str, GETEX str EX 10, GETEX ttl PERSIST, "
    "GETRANGE str 1 -2, GETSET str x, INCR int, INCR new, INCRBY int 3, INCRBYFLOAT int 1.5, "
    "LCS int str IDX, MGET str int, MSET str x hash LONG new y str z, MSETEX 2 str x new y EX 9, "
    "MSETNX new x new2 LONG, PSETEX str 10 x, SET str HUGE GET, SET zset x KEEPTTL, SET int 5, "
    "SETEX new 10 LONG, SETNX new x, SETRANGE str 2 abc, SETRANGE str 90000 x, "
    "SETRANGE new 500 x, STRLEN str, SUBSTR str 0 1, "

    "HGETDEL hash FIELDS 2 1 2, HEXPIRE hash 9 FIELDS 2 1 2, HPEXPIRE timed 9 FIELDS 3 1 2 3, "
    "HEXPIREAT timed 1 FIELDS 3 1 2 3, HPEXPIREAT hash 1900000000000 FIELDS 1 1, "
    "HTTL timed FIELDS 1 2, HPTTL timed FIELDS 1 2, HEXPIRETIME timed FIELDS 1 2, "
    "HPEXPIRETIME timed FIELDS 1 2, HPERSIST timed FIELDS 3 1 2 3, HGETEX timed EX 9 FIELDS 2 2 3, "
    "HSETEX timed EX 9 FIELDS 2 1 a LONG HUGE, HSETEX new PX 9 FIELDS 1 a b, HSET timed 1 a 2 b, "
    "HDEL timed 1 2 3, HRANDFIELD timed 2, EXPIRE timed 9, RENAME timed LONG, COPY timed new, "
    "SET timed x, RESTORE new 0 DUMP:timed, "
    "HDEL hash 1 2 3, HEXISTS hash 1, HGET hash 1, HGETALL hash, HINCRBY hash 1 2, "
    "HINCRBYFLOAT hash n 1.5, HKEYS hash, HLEN hash, HMGET hash 1 2, HMSET hash a b c d, "
    "HRANDFIELD hash -9 WITHVALUES, HRANDFIELD hash 2, HSCAN hash 0, HSET hash 1 x a HUGE a y b z, "
    "HSET new a b c LONG, HSET hash 1 1, HSETNX hash a b, HSTRLEN hash 1, HVALS hash, "

    "BLMOVE list list2 LEFT RIGHT 0, BLMPOP 0 2 new list LEFT COUNT 2, BLPOP new list 0, "
    "BRPOP list 0, BRPOPLPUSH list new 0, LINDEX list 1, LINSERT list BEFORE 2 LONG, LLEN list, "
    "LMOVE list list RIGHT LEFT, LMOVE list2 list LEFT LEFT, LMPOP 1 list RIGHT COUNT 9999, "
    "LPOP list, LPOP list 100, LPOS list 2 COUNT 0, LPUSH list a HUGE b, LPUSH new a b, "
    "LPUSHX list a, LRANGE list 0 -1, LREM list 0 2, LSET list 1 LONG, LTRIM list 1 -2, "
    "LTRIM list 1 1, LTRIM list 1 0, RPOP list 2, RPOPLPUSH list list2, RPUSH list a b, "
    "RPUSHX list a, "

    "SADD set 0 -1 a, SADD new 1 LONG, SCARD set, SDIFF set set2, SDIFFSTORE set set set2, "
    "SINTER set set2, SINTERCARD 2 set set2, SINTERSTORE new set set2, SINTERSTORE set set new, "
    "SISMEMBER set 1, SMEMBERS set, SMISMEMBER set 1 a, SMOVE set set2 2, SMOVE set2 new 1, "
    "SPOP set, SPOP set 2, SPOP set 400, SPOP set 9999, SRANDMEMBER set -9, SRANDMEMBER set 2, "
    "SADD set a, SREM set 1 2 3, SSCAN set 0, SUNION set set2, SUNIONSTORE str set set2, "

    "BZMPOP 0 1 zset MIN COUNT 2, BZPOPMAX zset 0, BZPOPMIN new zset2 0, "
    "ZADD zset 9 1 0 a 1 LONG, ZADD zset2 7 1, ZADD new 1 a 2 LONG, ZADD zset INCR 1 a, "
    "ZCARD zset, ZCOUNT zset 1 2, ZDIFF 2 zset zset2, ZDIFFSTORE zset 2 zset zset2, "
    "ZINCRBY zset 5 1, ZINTER 2 zset set, ZINTERCARD 2 zset set, ZINTERSTORE new 2 zset zset2, "
    "ZLEXCOUNT zset - +, ZMPOP 1 zset MAX COUNT 9999, ZMSCORE zset 1 2, ZPOPMAX zset 100, "
    "ZPOPMIN zset, ZRANDMEMBER zset 2 WITHSCORES, ZRANGE zset 0 -1 WITHSCORES, "
    "ZRANGEBYLEX zset - +, ZRANGEBYSCORE zset 1 2, ZRANGESTORE zset2 zset 0 -1, ZRANK zset 2, "
    "ZREM zset 1 2 3, ZREMRANGEBYLEX zset - +, ZREMRANGEBYRANK zset 1 70, "
    "ZREMRANGEBYSCORE zset 1 2, ZREVRANGE zset 0 1, ZREVRANGEBYLEX zset + -, "
    "ZREVRANGEBYSCORE zset 2 1, ZREVRANK zset 2, ZSCAN zset 0, ZSCORE zset 1, "
    "ZUNION 2 zset2 set2, ZUNIONSTORE zset 2 zset zset2 WEIGHTS 2 3, "

    "XACK stream g 1-1 2-1, XADD stream MAXLEN 2 * a HUGE, XADD new * a b, "
    "XAUTOCLAIM stream g other 0 0 COUNT 3, XCLAIM stream g other 0 1-1 3-1 FORCE, "
    "XDEL stream 1-1 2-1 3-1, XGROUP CREATE stream h 0, XGROUP CREATE new g $ MKSTREAM, "
    "XGROUP SETID stream g 0, XGROUP DESTROY stream g, XGROUP CREATECONSUMER stream g other, "
    "XGROUP DELCONSUMER stream g c, XINFO CONSUMERS stream g, XINFO GROUPS stream, "
    "XINFO STREAM stream FULL, XLEN stream, XPENDING stream g, XPENDING stream g - + 9, "
    "XRANGE stream - +, XREAD STREAMS stream 0, XREADGROUP GROUP g other COUNT 3 STREAMS stream >, "
    "XREADGROUP GROUP g c COUNT 3 STREAMS stream 0, XREVRANGE stream + - COUNT 2, "
    "XACKDEL stream g ACKED IDS 2 1-1 2-1, XDELEX stream DELREF IDS 2 1-1 2-1, "
    "XTRIM stream MAXLEN 1 DELREF, XNACK stream g FAIL IDS 2 1-1 2-1, "
    "XREADGROUP GROUP g other COUNT 3 CLAIM 0 STREAMS stream >, XADD stream IDMP p LONG * a b, "
    "XCFGSET stream IDMP-MAXSIZE 1, INCREX int EX 9, BITOP ONE str str int, "
    "XSETID stream 9999-1, XTRIM stream MAXLEN 0, XTRIM stream MINID 2, "

    "GEOADD geo 1 1 a 2 2 LONG, GEODIST geo 1 2, GEOHASH geo 1, GEOPOS geo 1, "
    "GEORADIUS geo 1 1 900 km STORE new, GEORADIUS_RO geo 1 1 900 km ASC, "
    "GEORADIUSBYMEMBER geo 1 900 km STOREDIST geo, GEORADIUSBYMEMBER_RO geo 1 900 km, "
    "GEOSEARCH geo FROMMEMBER 1 BYBOX 900 900 km, GEOSEARCHSTORE zset geo FROMMEMBER 1 BYRADIUS "
    "900 km, "

    "BF.ADD bloom a, BF.ADD new a, BF.CARD bloom, BF.EXISTS bloom 1, BF.INFO bloom, "
    "BF.INSERT new CAPACITY 1 ITEMS a b LONG, BF.LOADCHUNK bloom 4 abc, BF.MADD bloom 1 a b c, "
    "BF.MEXISTS bloom 1 z, BF.RESERVE new 0.001 2000, BF.SCANDUMP bloom 0, BF.SCANDUMP bloom 1, "
    "BF.DEBUG bloom, COPY bloom new, DUMP bloom, RESTORE new 0 DUMP:bloom, "

    "JSON.SET json $ [1], JSON.SET json $.new 1, JSON.SET new $ {}, JSON.SET json $.list[1] {}, "
    "JSON.MSET json $.n 2 new $ {} json $.list 3, JSON.MERGE json $ {\"list\":null}, "
    "JSON.GET json $.n $.list[?@>1], JSON.MGET json new $.n, JSON.DEL json, "
    "JSON.FORGET json $.list[:2], JSON.CLEAR json $.*, JSON.TYPE json, JSON.TOGGLE json $.flag, "
    "JSON.NUMINCRBY json $.list[-2:] 1000, JSON.NUMMULTBY json .n 1.5, JSON.STRLEN json .text, "
    "JSON.STRAPPEND json .text \"x\", JSON.ARRAPPEND json .list 1 2, JSON.ARRINDEX json .list 2, "
    "JSON.ARRINSERT json .list 1 [], JSON.ARRLEN json .list, JSON.ARRPOP json .list 1, "
    "JSON.ARRTRIM json .list 1 99, JSON.OBJKEYS json, JSON.OBJLEN json, JSON.RESP json .n, "
    "JSON.DEBUG MEMORY json, COPY json new, RESTORE new 0 DUMP:json, "

    "BITCOUNT str, BITFIELD str SET u8 0 7 INCRBY u8 4 9 SET u8 800000 1, BITFIELD_RO str GET u8 "
    "0, "
    "BITOP XOR str str int, BITOP NOT str new, BITPOS str 1, GETBIT str 1, SETBIT str 0 1, "
    "SETBIT new 9000 1, PFADD hll a b c, PFADD new, PFCOUNT hll, PFCOUNT hll new, "
    "PFDEBUG TODENSE hll, PFDEBUG GETREG hll, PFMERGE new hll, PFMERGE hll new, "

    "COPY zset hash REPLACE, COPY str new DB 3, DEL str hash list set zset stream, DUMP hash, "
    "DUMP zset, DUMP stream, DUMP str, EXISTS str, EXPIRE zset 10, EXPIRE hash -1, "
    "EXPIREAT str 1900000000, EXPIRETIME ttl, KEYS *t*, MOVE list 2, OBJECT ENCODING set, "
    "OBJECT FREQ set, OBJECT IDLETIME set, OBJECT REFCOUNT set, PERSIST ttl, PEXPIRE ttl 5, "
    "PEXPIREAT ttl 1, PEXPIRETIME ttl, PTTL ttl, RANDOMKEY, RENAME stream hash, RENAMENX str new, "
    "RESTORE new 10 DUMP:hash, RESTORE str 0 DUMP:list REPLACE, RESTORE new 0 DUMP:set, "
    "RESTORE new 0 DUMP:zset, RESTORE new 0 DUMP:stream, RESTORE-ASKING new 0 DUMP:str, SCAN 0, "
    "SORT list DESC STORE list, SORT set2 BY hash->* GET # STORE new, SORT_RO set ALPHA LIMIT 0 9, "
    "TOUCH str, TTL ttl, TYPE str, UNLINK list due, DBSIZE, FLUSHALL, FLUSHDB, MEMORY USAGE hash, "
    "SWAPDB 0 1, RAFT.EVICT allkeys hash, CLUSTER COUNTKEYSINSLOT 0, CLUSTER GETKEYSINSLOT 0 9, "
    "SET due x NX, SADD due a, APPEND due x, LPOP due";

inline constexpr std::string_view kCallsWithoutEffect =
    "BF.ADD bloom 1, BF.MADD bloom 1 2, BF.INSERT new NOCREATE ITEMS a, BF.RESERVE bloom 0.1 9, "
    "SADD set 1, SREM set absent, SREM new a, SMOVE set set2 absent, ZADD zset 1 1, "
    "ZADD new XX 1 a, ZADD zset GT 0 1, ZREM zset absent, ZREMRANGEBYSCORE zset -9 -8, "
    "HDEL hash absent, HSETNX hash 1 x, HINCRBY hash 1 x, SET str x NX, SETNX str x, MSETNX str x, "
    "INCR str, LPUSH str a, LPUSHX new a, LPOP new, LPOP list 0, LREM list 0 absent, "
    "LINSERT list BEFORE absent a, DEL new, EXPIRE new 5, PERSIST str, GETEX str PERSIST, "
    "RENAMENX str int, COPY str int, PFADD hll 1, XACK stream g 9999-1, XDEL stream 9999-1, "
    "INCREX new UBOUND 0, XDELEX stream IDS 1 9999-1, XNACK stream g FAIL IDS 1 9999-1, "
    "JSON.SET json $.n 2 NX, JSON.DEL json $.absent, JSON.TOGGLE json $.n, JSON.MERGE json $ {}, "
    "XTRIM stream MAXLEN 9999, XADD stream 1-1 a b, SUNIONSTORE new new2";

inline std::vector<std::string_view> calls_in(std::string_view list) {
  std::vector<std::string_view> calls;
  for (const auto call : std::views::split(list, ',')) calls.emplace_back(call.begin(), call.end());
  return calls;
}

// The containers that `calls` names get `size` elements. The key `due` and a field of `timed`
// expire after 1 ms.
inline std::vector<std::string> calls_that_create_keys(int size, std::string_view calls) {
  std::vector<std::string> all;
  std::string numbers;
  std::string pairs;
  for (int i = 1; i <= size; ++i) {
    numbers += fmt::format(" {}", i);
    pairs += fmt::format(" {0} {0}", i);
  }
  for (const auto& [command, key, rest] : {std::tuple("HSET", "hash", pairs),
                                           {"HSET", "timed", pairs},
                                           {"RPUSH", "list", numbers + " 2"},
                                           {"SADD", "set", numbers},
                                           {"ZADD", "zset", pairs},
                                           {"PFADD", "hll", numbers}}) {
    if (calls.contains(key)) all.push_back(fmt::format("{} {}", command, key) + rest);
  }
  if (calls.contains("bloom")) all.push_back("BF.INSERT bloom CAPACITY 4 ITEMS" + numbers);
  if (calls.contains("json")) {
    all.emplace_back(R"(JSON.SET json $ {"n":1,"flag":true,"text":"a","list":[]})");
    all.push_back("JSON.ARRAPPEND json .list" + numbers);
  }
  if (calls.contains("stream")) {
    for (int i = 1; i <= size; ++i) all.push_back(fmt::format("XADD stream {}-1 a b", i));
    all.emplace_back("XGROUP CREATE stream g 0");
    all.push_back(
        fmt::format("XREADGROUP GROUP g c COUNT {} STREAMS stream >", std::min(size - 1, 70)));
  }
  all.push_back("SET str " + std::string(10 * static_cast<size_t>(size), 'v'));
  for (const std::string_view call : calls_in(
           "HPEXPIRE timed 1 FIELDS 1 1, HEXPIRE timed 100 FIELDS 1 2, SET int 5, SET ttl v EX "
           "100, "
           "SET due v PX 1, RPUSH list2 a, SADD set2 1, ZADD zset2 1 1, GEOADD geo 1 1 1 2 2 2")) {
    all.emplace_back(call);
  }
  return all;
}

}  // namespace raftkv::test
