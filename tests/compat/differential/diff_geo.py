"""Commands on geographic positions for diff_redis.py."""

import random
import shlex

BY_HAND = r"""
GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania
GEOADD g NX 13 38 Palermo
GEOADD g XX CH 13.5 38 Palermo 1 1 nobody
GEOADD g CH NX XX 13 38 Palermo
GEOADD g CH 13.361389 38.115556 Palermo 2.349014 48.864716 Paris
GEOADD g 1 2
GEOADD g 1 2 a 3
GEOADD g NX XX 1 2 a
GEOADD g 200 1 a
GEOADD g 1 86 a
GEOADD g -180.1 1 a
GEOADD g x 1 a
GEOADD g 1 x a
GEOADD g inf 1 a
GEOADD g 1e300 1 a
GEOADD g 1 2 a 200 1 b
ZSCORE g a
ZRANGE g 0 -1 WITHSCORES
GEODIST g Palermo Catania
GEODIST g Palermo Catania km
GEODIST g Palermo Catania KM
GEODIST g Palermo Catania mi
GEODIST g Palermo Catania ft
GEODIST g Palermo Catania x
GEODIST g Palermo Catania m x
GEODIST g Palermo Palermo
GEODIST g Palermo nobody
GEODIST absent Palermo nobody
GEODIST absent Palermo nobody x
GEOHASH g Palermo nobody Catania Paris
GEOHASH g
GEOHASH absent a b
GEOPOS g Palermo nobody Catania
GEOPOS g
GEOPOS absent a b
GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km ASC
GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km DESC WITHDIST WITHCOORD WITHHASH
GEOSEARCH g FROMLONLAT 15 37 BYBOX 400 400 km ASC WITHCOORD WITHDIST
GEOSEARCH g FROMMEMBER Palermo BYRADIUS 3000 km COUNT 2
GEOSEARCH g FROMMEMBER Palermo BYRADIUS 3000 km COUNT 1 ANY
GEOSEARCH g FROMMEMBER nobody BYRADIUS 3000 km
GEOSEARCH absent FROMMEMBER nobody BYRADIUS 3000 km
GEOSEARCH absent FROMMEMBER nobody BYRADIUS -1 km
GEOSEARCH g FROMLONLAT 1 1 BYBOX 1 x km
GEOSEARCH g FROMLONLAT 1 1 BYBOX x x km
GEOSEARCH g FROMLONLAT 1 1 BYBOX 1 -1 km
GEOSEARCH g FROMLONLAT 1 1 BYBOX 1 -1 zz
GEOSEARCH g FROMLONLAT 1 1 BYBOX 1 1 zz
GEOSEARCH g FROMLONLAT 1 100 BYBOX 1 1 km
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS x km
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS -1 km
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 0 km
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS inf km
GeoSearch g FROMLONLAT 1 1 ASC DESC
GEOSEARCH g ASC BYBOX 1 1 km
GEOSEARCH g FROMLONLAT 1 1 FROMMEMBER a BYBOX 1 1 km
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km BYBOX 1 1 km
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km ANY
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km COUNT 0
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km COUNT x
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km COUNT
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km STOREDIST
GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km STORE x
GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km
ZRANGE d 0 -1 WITHSCORES
GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST
ZRANGE d 0 -1
GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km COUNT 1 STOREDIST
GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km WITHDIST
GEOSEARCHSTORE d g FROMLONLAT 0 0 BYRADIUS 1 km
EXISTS d
SET d x
GEOSEARCHSTORE d absent FROMLONLAT 0 0 BYRADIUS 1 km
EXISTS d
GEOSEARCHSTORE g g FROMMEMBER Palermo BYRADIUS 3000 km
ZRANGE g 0 -1 WITHSCORES
GEORADIUS g 15 37 200 km WITHDIST WITHCOORD WITHHASH ASC
GEORADIUS g 15 37 200 km COUNT 1 STORE d
GEORADIUS g 15 37 200 km STOREDIST d STORE e
EXISTS d e
GEORADIUS g 15 37 200 km STORE e WITHDIST
GEORADIUS g 15 37 -1 km
GEORADIUS g 15 37 x km
GEORADIUS g 15 37 1 xx
GEORADIUS g x 37 -1 xx
GEORADIUS g 15 37 200 km FOO
GEORADIUS g 15 37 200 km FROMMEMBER Palermo
GEORADIUS absent 15 37 1 xx
GEORADIUS absent 15 37 1 km STORE e
EXISTS e
GEORADIUS_RO g 15 37 200 km ASC
GEORADIUS_RO g 15 37 200 km STORE e
GEORADIUSBYMEMBER g Palermo 200 km DESC
GEORADIUSBYMEMBER g nobody x xx
GEORADIUSBYMEMBER absent a x xx
GEORADIUSBYMEMBER absent a x xx FOO
GEORADIUSBYMEMBER absent a x xx STORE e
GEORADIUSBYMEMBER g Palermo 200 km STORE e
GEORADIUSBYMEMBER_RO g Palermo 200 km ASC
GEORADIUSBYMEMBER_RO g Palermo 200 km STORE e
SET s 1
GEOADD s 1 1 a
GEOADD s 200 1 a
GEODIST s a b
GEOHASH s a
GEOPOS s a
GEOSEARCH s FROMLONLAT 1 1 BYRADIUS x km
GEOSEARCHSTORE d s FROMLONLAT 1 1 BYRADIUS x km
GEORADIUS s x 1 1 km
GEOADD edge 180 85.05112878 corner -180 -85.05112878 other 180 0 east -180 0 west
ZRANGE edge 0 -1 WITHSCORES
GEOPOS edge corner other east west
GEOHASH edge corner other east west
GEODIST edge east west
GEOSEARCH edge FROMMEMBER west BYRADIUS 10 km
ZADD odd -1 negative 1.5 half 4503599627370496 beyond
GEOPOS odd negative half beyond
GEOSEARCH odd FROMLONLAT -180 -85 BYRADIUS 100 km WITHHASH
COMMAND GETKEYSANDFLAGS GEORADIUS k 1 1 1 m STORE a STOREDIST b
COMMAND GETKEYSANDFLAGS GEOSEARCHSTORE d g FROMLONLAT 1 1 BYRADIUS 1 km
"""

DESCRIBED = b"""
geoadd geodist geohash geopos geosearch geosearchstore georadius georadius_ro georadiusbymember georadiusbymember_ro
""".split()


def by_hand():
    for line in BY_HAND.splitlines():
        if line:
            yield [word.encode() for word in shlex.split(line)]


def parts(value):
    """All members and scores in one list, however the protocol nests them."""
    if isinstance(value, list):
        return [part for item in value for part in parts(item)]
    return [value[1] if isinstance(value, tuple) else value]


def near(a, b):
    """Compares distances as scores. The C library of Redis sometimes rounds the last bit in the wrong way."""
    ones, twos = parts(a[1]), parts(b[1])
    return len(ones) == len(twos) and all(
        one == two or abs(float(one) - float(two)) <= 1e-14 * abs(float(one)) for one, two in zip(ones, twos)
    )


# ZREVRANGE is only used for these distances here.
COMPARE = {b"zrevrange": near}


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)

    def point(self):
        """A place that is mostly near the others, and sometimes anywhere."""
        r = self.random
        if r.randrange(4) == 0:
            x, y = r.uniform(-180, 180), r.uniform(-85.05, 85.05)
        else:
            x, y = self.middle[0] + r.gauss(0, self.spread), self.middle[1] + r.gauss(0, self.spread)
        return [b"%.6f" % max(-180, min(180, x)), b"%.6f" % max(-85.05, min(85.05, y))]

    def key(self):
        return self.random.choice([b"a", b"b"])

    def member(self):
        return b"%d" % self.random.randrange(self.members)

    def length(self):
        r = self.random
        return b"%.3f" % (10 ** r.uniform(-1, 4.3))

    def search(self):
        r = self.random
        words = r.choice([[b"FROMMEMBER", self.member()], [b"FROMLONLAT"] + self.point()])
        words += r.choice([[b"BYRADIUS", self.length()], [b"BYBOX", self.length(), self.length()]])
        return words + [r.choice([b"km", b"km", b"mi"])]

    def options(self):
        r = self.random
        return r.choice([[], [b"ASC"], [b"DESC"], [b"COUNT", b"%d" % r.randrange(1, 9)], [b"COUNT", b"3", b"ANY"]])

    def command(self):
        r = self.random
        shown = r.choice([[], [], [b"WITHDIST"], [b"WITHCOORD", b"WITHHASH"]])
        return r.choice(
            [
                lambda: [b"GEOADD", self.key()] + [w for _ in range(5) for w in self.point() + [self.member()]],
                lambda: [b"GEODIST", self.key(), self.member(), self.member()],
                lambda: [b"GEOHASH", self.key(), self.member()],
                lambda: [b"GEOPOS", self.key(), self.member()],
                lambda: [b"GEOSEARCH", self.key()] + self.search() + self.options() + shown,
                lambda: [b"GEOSEARCH", self.key()] + self.search() + self.options() + shown,
                lambda: [b"GEORADIUS", self.key()] + self.point() + [self.length(), b"km"] + self.options() + shown,
                lambda: [b"GEOSEARCHSTORE", b"d", self.key()] + self.search() + self.options(),
                lambda: [b"ZRANGE", b"d", b"0", b"-1", b"WITHSCORES"],
                lambda: [b"GEOSEARCHSTORE", b"far", self.key()] + self.search() + self.options() + [b"STOREDIST"],
                lambda: [b"ZREVRANGE", b"far", b"0", b"-1", b"WITHSCORES"],
            ]
        )()

    def round(self):
        r = self.random
        self.middle = r.uniform(-170, 170), r.uniform(-80, 80)
        self.spread = r.choice([0.01, 1, 20])
        self.members = r.choice([20, 400])
        add = [[b"GEOADD", key] + self.point() + [self.member()] for key in (b"a", b"b") for _ in range(self.members // 3)]
        # The dumps of distances may differ in their last bit, see near().
        end = [[b"ZREVRANGE", b"far", b"0", b"-1", b"WITHSCORES"], [b"DEL", b"far"]]
        return [[b"FLUSHALL"]] + add + [self.command() for _ in range(200)] + end
