"""Scripts for diff_redis.py, written by hand. diff_lua.py has the random ones."""

from tests.compat.differential import diff_lua

Generator = diff_lua.Generator

# Each line is the source of one script. It runs with the keys {s}1 and {s}2 and the arguments 5 and "a b".
SCRIPTS = r"""
return 1
return 3.999
return -3.999
return 1e300
return 2^53
return 0/0
return 'text'
return 'a\0b'
return true
return false
return nil
return {1, 2, nil, 3}
return {1, 'a', {2, false, true, {}}}
return {ok='fine', 1}
return {ok='a\r\nb'}
return {err='MY error'}
return {err='a\r\nb'}
return {err=1}
return {1, {err='inner'}, 3}
return {double=1.5}
return {double='x'}
return {map={a=1}}
return {set={a=true}}
return {big_number='123'}
return {verbatim_string={string='abc', format='txt'}}
return function() end
return cjson.null
return 1, 2
return {KEYS, ARGV, #KEYS, #ARGV}
return KEYS[3]
return redis.error_reply('my')
return redis.error_reply('my x')
return redis.error_reply('-my x')
return redis.error_reply('-my')
return redis.error_reply('ERR a')
return redis.error_reply('')
return redis.error_reply('a\r\nb')
return redis.error_reply()
return redis.error_reply(5)
return redis.status_reply('a b')
return redis.status_reply()
return redis.sha1hex('')
return redis.sha1hex(123)
return redis.sha1hex()
return redis.sha1hex('a', 'b')
return redis.log('x')
return redis.log(redis.LOG_DEBUG, 'x', 'y')
return redis.setresp(4)
return redis.setresp()
return redis.replicate_commands()
return redis.set_repl(redis.REPL_ALL)
return redis.set_repl(99)
return redis.breakpoint()
return redis.acl_check_cmd('get', 'a')
return redis.acl_check_cmd('nosuch', 'a')
return redis.acl_check_cmd()
return {type(redis.REDIS_VERSION), type(redis.REDIS_VERSION_NUM), redis.LOG_NOTICE, redis.REPL_REPLICA}
error('x')
error('-x')
error({err='ERR my'})
error({err='my'})
error({err='my x\r\ny'})
error()
error(5)
error(true)
local f = function() error('deep') end f()
local ok, e = pcall(error, 'x') return e
return {pcall(function() error('x') end)}
return {pcall(function() return 5, 6 end)}
return {xpcall(function() error('x') end, function(e) return 'H' .. e end)}
return (
while
return x
x = 1
redis.foo = 1
redis = nil
rawset(_G, 'x', 1)
rawset(string, 'x', 1)
KEYS = {}
KEYS[1] = 'a' return KEYS[1]
return type(redis) .. type(string) .. type(_G) .. type(KEYS)
return print
return getfenv
return (nil).x
return nil .. 'x'
return {} < {}
local t = nil t.x = 1
a.b = 1
return _VERSION
return loadstring('return 5')()
return {loadstring('x x')}
local f, e = loadstring('x x') return e
return load('return 1')
return {load(function() return nil end)}
local n = 0 return load(function() n = n + 1 return ({'return ', '7'})[n] end)()
return tostring(nil) .. tostring(1e15) .. tostring(123456789012345678) .. tostring(1/0)
return select('#', redis.call('get', 'x'))
return coroutine.wrap(function() return redis.call('ping') end)()
return coroutine.yield(1)
local t = {} for k in pairs(string) do t[#t + 1] = k end table.sort(t) return t
local t = {} for k in pairs(table) do t[#t + 1] = k end table.sort(t) return t
local t = {} for k in pairs(math) do t[#t + 1] = k end table.sort(t) return t
local t = {} for k in pairs(redis) do if k ~= 'SERVER_NAME' and not k:find('^VALKEY') then t[#t + 1] = k end end table.sort(t) return t
local t = {} for k in pairs(cjson) do if k ~= 'decode_array_with_array_mt' then t[#t + 1] = k end end table.sort(t) return t
local t = {} for k in pairs(bit) do t[#t + 1] = k end table.sort(t) return t
local t = {} for k in pairs(struct) do t[#t + 1] = k end table.sort(t) return t
math.randomseed(7) return {math.random(100), math.random(5, 9), tostring(math.random()), math.random(1000000)}
return math.random(0)
return redis.call()
return redis.call({})
return redis.call('get', {})
return redis.call('echo', nil)
return redis.call('get')
return redis.call('nosuch', 'x')
return redis.pcall('nosuch')
return redis.call('config', 'foo')
return redis.call('config', 'get', 'save')
return redis.call('multi')
return redis.call('subscribe', 'a')
return redis.call('eval', 'return 1', 0)
return redis.call('script', 'load', 'x')
return redis.call('xread', 'COUNT', 1, 'STREAMS', 'block', '0')
return redis.call('ping')
return redis.call('echo', 'x')
return redis.call('publish', 'c', 'm')
return #redis.call('time')
return redis.call('set', KEYS[1], ARGV[1])
return redis.call('incr', KEYS[1])
return redis.call('incrby', KEYS[1], 2)
return redis.call('get', KEYS[1])
return redis.call('get', 'absent')
return type(redis.call('get', 'absent'))
return redis.call('set', KEYS[1], 3.14159265358979) and redis.call('get', KEYS[1])
return redis.call('set', KEYS[1], 1e100) and redis.call('get', KEYS[1])
return redis.call('set', KEYS[1], 100000000000000000000) and redis.call('get', KEYS[1])
return redis.call('set', KEYS[1], 10) and redis.call('get', KEYS[1])
redis.call('set', KEYS[1], 'x') return redis.call('incr', KEYS[1])
return redis.pcall('incr', KEYS[1])
return {redis.pcall('incr', KEYS[1])}
return {pcall(redis.call, 'incr', KEYS[1])}
local e = redis.pcall('incr', KEYS[1]) local t = {} for k, v in pairs(e) do t[#t+1] = k .. '=' .. tostring(v) end table.sort(t) return t
redis.call('set', KEYS[1], 'before') error('after')
return redis.call('get', KEYS[1])
return redis.call('set', KEYS[1], 'v', 'NX')
return redis.call('set', KEYS[1], 'v', 'XX', 'GET')
return redis.call('del', KEYS[1])
redis.call('hset', KEYS[1], 'f', 'v') redis.setresp(3) return redis.call('hgetall', KEYS[1])
redis.setresp(3) return type(redis.call('hgetall', KEYS[1]).map)
redis.setresp(3) return redis.call('get', 'absent')
redis.setresp(3) return type(redis.call('get', 'absent'))
redis.call('del', KEYS[1]) redis.call('sadd', KEYS[1], 'm') redis.setresp(3) return redis.call('smembers', KEYS[1])
redis.call('del', KEYS[1]) redis.call('zadd', KEYS[1], '1.5', 'm') redis.setresp(3) return redis.call('zscore', KEYS[1], 'm')
redis.setresp(3) return type(redis.call('zscore', KEYS[1], 'm').double)
return redis.call('zscore', KEYS[1], 'm')
return redis.call('zrange', KEYS[1], 0, -1, 'withscores')
redis.call('del', KEYS[1]) return {redis.call('rpush', KEYS[1], 'a', 'b', 'c'), redis.call('lrange', KEYS[1], 0, -1), redis.call('lpop', KEYS[1])}
redis.call('flushall') return redis.call('dbsize')
if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end
local n = redis.call('incr', KEYS[2]) if n == 1 then redis.call('pexpire', KEYS[2], 100000) end return {n, redis.call('pttl', KEYS[2]) > 0}
return cjson.encode({1, 2, 'a', {b = true}})
return cjson.encode({})
return cjson.encode('a/b"\\\1')
return cjson.encode({a = 1.5, })
return cjson.encode(1e20)
return cjson.encode({[1] = 1, [1000] = 2})
return cjson.encode(function() end)
return cjson.encode({1, cjson.null})
return cjson.encode(1/0)
return cjson.decode('{"a":[1,2.5,null,true]}').a
return cjson.decode('x')
return cjson.decode('[1,')
return cjson.decode('"\\u00e9\\n"')
return cjson.encode({{{1}}})
local t = {} for i = 0, 255 do t[i + 1] = string.char(i) end return cjson.encode(table.concat(t))
return cjson.encode(('x'):rep(65536) .. '/' .. ('y'):rep(70000))
return cjson.encode({0, -1 * 0, 1/3, 1e14, 99999999999999.5, 123456789012345, 1e-4, 1e-5, 5e-324, 1.7976931348623e308})
local j, t = cjson.new(), {} for p = 1, 14 do j.encode_number_precision(p) t[p] = j.encode({2.5, 1e6 / 7, 95, 1e-7 / 3}) end return t
return {cjson.encode(nil), cjson.encode({[10] = 1}), cjson.encode({[0] = 1}), cjson.encode({[1.5] = 1}), cjson.encode({1, a = 2})}
return {cjson.encode({[1700000000000] = 1}), cjson.encode({1, 2, [2^31] = 3}), cjson.encode({[2^40] = 1, [3] = 2})}
return cjson.encode({[2^31 - 1] = 1})
return cjson.encode({[1/0] = 1})
return cjson.encode({[{}] = 1})
return cjson.encode({a = coroutine.create(function() end)})
return cjson.encode()
return cjson.encode(1, 2)
return cjson.decode('1', 2)
return cjson.decode({})
return cjson.decode(12)
local t = {} t.t = t return cjson.encode(t)
local j, t = cjson.new(), {} t[1] = t j.encode_max_depth(1e6) return j.encode(t)
local j, t = cjson.new(), {} t.t = t j.encode_max_depth(1e6) return j.encode(t)
local j = cjson.new() j.decode_max_depth(1e6) return j.decode(('['):rep(10000))
local j = cjson.new() j.decode_max_depth(1e6) return j.decode(('{"":'):rep(10000))
local j = cjson.new() j.encode_sparse_array('on', 1, 0) return {j.encode({[2] = 1}), j.encode_sparse_array()}
local j = cjson.new() j.encode_sparse_array(nil, 0) return j.encode({[30] = 1})
local j = cjson.new() j.encode_sparse_array(false, 2^31 - 1) return j.encode({1, [30] = 1})
local j = cjson.new() return {j.encode_invalid_numbers('null'), j.encode({1/0, 0/0}), j.encode_invalid_numbers(true), j.encode({1/0, -1/0, 0/0})}
return {cjson._NAME, cjson._VERSION, cjson.encode_max_depth(), cjson.decode_max_depth(), cjson.encode_number_precision(), cjson.encode_keep_buffer(), cjson.encode_invalid_numbers(), cjson.decode_invalid_numbers()}
return cjson.encode_number_precision(15)
return cjson.encode_max_depth(0)
return cjson.encode_max_depth('x')
return cjson.encode_max_depth(1, 2)
return cjson.new().encode_sparse_array(true, -1)
return cjson.encode_keep_buffer('null')
return cjson.decode_invalid_numbers({})
return {bit.band(5, 3), bit.bor(5, 3), bit.bxor(5, 3), bit.lshift(1, 31), bit.tohex(255), bit.bnot(0), bit.rol(1, 33)}
return cmsgpack.pack({1, 2, {a = 'b'}})
return cmsgpack.pack(0, 127, 128, 255, 256, 65535, 65536, 4294967295, 4294967296, -1, -32, -33, -128, -129, -32769, -2147483649)
return cmsgpack.pack(1.5, 0.1, 1e100, true, false, nil)
return cmsgpack.pack('', string.rep('a', 31), string.rep('a', 32), string.rep('a', 256))
return cmsgpack.pack({}, {1, nil, 3}, {[2] = 1}, {[1.5] = 1})
local t = {} for i = 1, 20 do t[i] = i end return cmsgpack.pack(t)
local t = {} for i = 1, 20 do t = {t} end return cmsgpack.pack(t)
return cmsgpack.pack()
return {cmsgpack.unpack(cmsgpack.pack(1, 'a', {1, {b = 2}}, -5, 300, -300, 1.5, 70000))}
return {cmsgpack.unpack('')}
return cmsgpack.unpack('\146\1')
return cmsgpack.unpack('\193')
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3))}
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), 2)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2, 1)}
return struct.pack('>I2hbB', 258, -2, -1, 255)
return struct.pack('<i4 i8 l d f', 1, -2, 3, 1.5, 2.5)
return struct.pack('sc3c0', 'a', 'bcde', 'xyz')
return struct.pack('!4 b i4', 1, 2)
return {struct.unpack('>I2hbB', struct.pack('>I2hbB', 258, -2, -1, 255))}
return {struct.unpack('Bc0s', '\3abcxy\0z')}
return {struct.unpack('d', struct.pack('d', 1.5))}
return struct.unpack('i4', 'abc')
return {struct.unpack('b', 'abc', 2)}
return struct.size('>i4bh')
return struct.size('s')
return struct.pack('y', 1)
return struct.pack('i4')
return struct.pack('=i', 1)
return struct.pack('!3')
return struct.pack('c3', 'a')
return struct.pack('i16>i16', -2, -2)
return struct.size('c2147483647c2147483647')
return {struct.unpack('c1c0', '2abc')}
return struct.unpack(('b'):rep(9000), ('a'):rep(9000))
return {('aaa'):gsub('a', 'b', 2^32 + 1)}
return {('a'):rep(40):find(('(a)'):rep(32))}
return {('a'):rep(40):find(('(a)'):rep(33))}
return struct.pack('LLLLLL', 2^63, 2^64, 1e300, -1e300, 0/0, -1.5)
return string.rep('ab', 3) .. string.rep('x', 0) .. string.rep('x', -1)
return {('hello world'):find('o w'), ('hello'):find('l', 1, true), ('hello'):find('xyz'), ('hello'):find('')}
return {('hello'):find('l', -2), ('hello'):find('h', -10), ('hello'):find('', 10), ('a.b'):find('.', 1, true)}
return {('key=value'):match('(%w+)=(%w+)'), ('abc'):match('()b()'), ('  x '):match('^%s*(.-)%s*$')}
return {('abc'):gsub('%w', '%0%0'), ('abc'):gsub('', '-'), ('hello world'):gsub('o', {o = '0'}), ('abc'):gsub('b', function() end)}
return {('abc'):gsub('(a)(b)', '%2%1'), ('abc abc'):gsub('b', 'x', 1), ('a%b'):gsub('%%', '%%%%')}
return ('abc'):gsub('a', '%2')
return ('abc'):gsub('a', true)
return ('abc'):gsub('a', function() return {} end)
local t = {} for k, v in ('a=1, b=2'):gmatch('(%w+)=(%w+)') do t[#t + 1] = k .. v end return t
local t = {} for w in ('one two'):gmatch('%a*') do t[#t + 1] = w end return t
return ('THE (quick) fox'):find('%((%a+)%)')
return ('f(a(b)c)d'):match('%b()')
return ('THE quick'):gsub('%f[%a]%a+', 'x')
return ('x'):find('[')
return ('x'):find('%')
return ('x'):find('(')
return ('x'):find(')')
return ('x'):find('%1')
return ('x'):match()
return string.format('%5.2f|%d|%s|%q|%x', 3.14159, 42, 'x', 'a\n"', 255)
return {('AbC'):upper(), ('AbC'):lower(), ('abc'):reverse(), ('abc'):sub(-2), ('abc'):byte(1, -1)}
local t = {3, 1, 2} table.sort(t) table.insert(t, 4) table.insert(t, 1, 0) return {t, table.remove(t), table.remove(t, 1), table.concat(t, ',')}
local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return t
return {unpack({1, 2, 3})}
return {table.concat({1, 'a', 2.5}), table.concat({1, 2, 3}, ', ', 2), table.concat({1, 2, 3}, 0, 1, 2), table.concat({}, 'x')}
return table.concat({1, {}})
return table.concat({1}, '', 1, 2)
return table.concat('x')
return {table.maxn({}), table.maxn({1, [7.5] = 1, a = 1, [-9] = 1}), string.upper(1e100), (''):reverse(), string.rep(12, 2)}
return string.lower({})
#!lua
return redis.call('set', KEYS[1], 1)
#!lua flags=no-writes
return redis.call('set', KEYS[1], 1)
#!lua flags=bad
return 1
#!js
return 1
#!lua name=x
return 1
""".strip("\n").splitlines()

# These are sent as they are, as arguments of EVAL, EVALSHA and SCRIPT.
CALLS = [
    ["EVAL", "return 1"],
    ["EVAL", "return 1", "x"],
    ["EVAL", "return 1", "-1"],
    ["EVAL", "return 1", "2", "a"],
    ["EVAL_RO", "return redis.call('set', 'a', 1)", "0"],
    ["EVAL_RO", "return redis.call('get', 'a')", "0"],
    ["EVALSHA", "x", "0"],
    ["EVALSHA", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "0"],
    ["EVALSHA", "E0E1F9FABFC9D4800C877A703B823AC0578FF8DB", "0"],
    ["SCRIPT", "LOAD", "return 2"],
    ["EVALSHA", "7F923F79FE76194C868D7E1D0820DE36700EB649", "0"],
    ["EVALSHA_RO", "7f923f79fe76194c868d7e1d0820de36700eb649", "0"],
    ["SCRIPT", "LOAD", "return ("],
    ["SCRIPT", "LOAD", "#!lua flags=x\nreturn 1"],
    ["SCRIPT", "EXISTS", "7f923f79fe76194c868d7e1d0820de36700eb649", "x"],
    ["SCRIPT", "FLUSH", "x"],
    ["SCRIPT", "FLUSH", "sync", "async"],
    ["SCRIPT", "FLUSH", "async"],
    ["SCRIPT", "EXISTS", "7f923f79fe76194c868d7e1d0820de36700eb649", "x"],
    ["SCRIPT", "FLUSH"],
    ["SCRIPT", "KILL"],
    ["SCRIPT", "foo"],
    ["SCRIPT"],
    ["SCRIPT", "EXISTS"],
    ["SCRIPT", "LOAD"],
    ["MULTI"],
    ["SET", "{s}1", "1"],
    ["EVAL", "return redis.call('incr', KEYS[1])", "1", "{s}1"],
    ["EVAL", "return x", "0"],
    ["GET", "{s}1"],
    ["EXEC"],
]

DESCRIBED = b"eval evalsha eval_ro evalsha_ro script|exists script|flush script|kill script|load".split()


def by_hand():
    yield [b"SCRIPT", b"FLUSH"]
    source = ""
    for line in SCRIPTS:
        source += line
        if line.startswith("#!"):
            source += "\n"
            continue
        yield [b"EVAL", source.encode(), b"2", b"{s}1", b"{s}2", b"5", b"a b"]
        source = ""
    for call in CALLS:
        yield [word.encode() for word in call]
