"""Gives Redis 8 and a node the same users and calls, and compares the replies byte by byte.

    diff_acl.py --redis-port PORT --node-port PORT [--seed N] [--rounds N]

Exit code 1 if a reply differs.
"""

import argparse
import random
import shlex
import sys

from tests.compat.differential.diff_redis import Connection

# A line that begins with > is for a second connection.
BY_HAND = r"""
ACL LIST
ACL SETUSER "a b"
ACL SETUSER u on >one >two <one ~a* %R~r* %W~w* &news &p* +@all -@admin (+get ~other)
ACL GETUSER u
ACL GETUSER nobody
ACL LIST
ACL USERS
ACL SETUSER u <absent
ACL SETUSER u #abc
ACL SETUSER u (+get
ACL DELUSER u default
ACL DELUSER nobody
ACL GENPASS 0
ACL GENPASS x
ACL GENPASS 1 2
ACL LOG x
ACL LOG 1 2
ACL CAT nothing
ACL DRYRUN nobody GET a
ACL DRYRUN u NOTHING
ACL DRYRUN u CLIENT NOTHING
ACL DRYRUN u GET
> AUTH u one
> AUTH two
> HELLO 2 AUTH u one AUTH u three
> HELLO 2 AUTH u two SETNAME "a b"
> ACL WHOAMI
> AUTH u two
> ACL WHOAMI
> ACL LIST
> CONFIG GET port
> SET b 1
> SET r 1
> SET w 1
> SET w 1 GET
> GET other
> MGET a other
> PUBLISH news 1
> PUBLISH other 1
> PSUBSCRIBE pa*
> SORT a BY w*
> SORT a BY nosort
> SORT a GET w*
> SORT a GET #
> EVAL "return 1" 1 b
> EVAL "return redis.pcall('get', 'b')" 0
> EVAL "return redis.pcall('publish', 'b', 'c')" 0
> EVAL "return redis.pcall('sort', 'a', 'get', 'b*')" 0
> EVAL "return {redis.acl_check_cmd('get', 'r'), redis.acl_check_cmd('set', 'r', 1)}" 0
> MULTI
> GET b
> EXEC
> MULTI
> PUBLISH news 1
> ECHO 1
> SET a 1
ACL SETUSER u resetchannels -echo
> EXEC
> EVAL "return redis.pcall('echo', 'b')" 0
ACL SETUSER u off
> GET a
> RESET
> ACL WHOAMI
> AUTH u two
CLIENT KILL USER nobody
CLIENT KILL USER u
CONFIG SET requirepass sesame
ACL GETUSER default
> RESET
> GET a
> AUTH sesame
CONFIG SET requirepass ""
HELLO 3
ACL GETUSER u
ACL GETUSER nobody
ACL DELUSER u u
"""

RULES = """on off nopass resetpass >a >b <a reset clearselectors skip-sanitize-payload sanitize-payload
~a* ~b %R~a* %W~a* %RW~c %r~b %W~b % %~ %X~a ~ ~* allkeys resetkeys &a &b* &* allchannels resetchannels
+@all -@all allcommands nocommands +@read -@read +@write -@write +@fast -@slow -@dangerous +@pubsub +@KEYSPACE +@nothing
+get -get +SET -set +copy +publish +client -client +client|id -client|id +client|nothing +select|0 -select|0 +select
+select| +config|get|x +nothing +eval +bitfield () (+get) (~a* +set +copy) (&a +publish) (%R~b +@read) (on) ( )""".split()
CALLS = """GET a,GET b,SET a 1,SET a 1 GET,SET c 1,COPY a b,COPY b a,MGET a b c,DEL a,EXISTS a b,STRLEN b,LPUSH a 1,LPOP b
,BITFIELD a GET u8 0,BITFIELD a SET u8 0 1,SELECT 0,SELECT 1,CLIENT ID,CLIENT LIST,PING,AUTH x,FLUSHALL,KEYS *
,PUBLISH a 1,PUBLISH bb 1,SPUBLISH a 1,SUBSCRIBE a bb,PSUBSCRIBE b*,PSUBSCRIBE bb*,UNSUBSCRIBE c,EVAL x 1 a,EVAL_RO x 1 b
,SORT a STORE b,ZUNIONSTORE a 2 b c,XREAD STREAMS a b 0 0,OBJECT ENCODING b,WATCH c""".split(",")


def drawn(generator, rounds):
    for _ in range(rounds):
        yield "ACL DELUSER drawn"
        for _ in range(8):
            yield "ACL SETUSER drawn " + " ".join(generator.choices(RULES, k=generator.randrange(5)))
            yield "ACL GETUSER drawn"
            yield from ("ACL DRYRUN drawn " + call for call in generator.sample(CALLS, 6))
        yield "ACL LIST"


def main():
    parser = argparse.ArgumentParser()
    for name, default in (("redis-port", None), ("node-port", None), ("seed", 1), ("rounds", 50)):
        parser.add_argument(f"--{name}", type=int, default=default, required=default is None)
    options = parser.parse_args()
    first, second = ([Connection(options.redis_port), Connection(options.node_port)] for _ in range(2))
    differences = 0
    for line in [*BY_HAND.strip().splitlines(), *drawn(random.Random(options.seed), options.rounds)]:
        words = [word.encode() for word in shlex.split(line.removeprefix(">"))]
        theirs, ours = (connection.call(*words)[0] for connection in (second if line[0] == ">" else first))
        if theirs != ours and words != [b"HELLO", b"3"]:  # which names the server
            differences += 1
            print(f"{line}\n  Redis: {theirs}\n  node:  {ours}")
    sys.exit(1 if differences else 0)


if __name__ == "__main__":
    main()
