<?php
// The application for phpredis and Predis, which wait for the reply to each command of a transaction. See ../outage.py.
require 'Predis/autoload.php';

[, $library, $block, $password] = $argv;
$predis = $library == 'Predis';
$clients = [];
while ($line = fgets(STDIN)) {
    [$name, $step, $key] = explode(' ', trim($line));
    $client = $clients[$name] ?? null;
    try {
        $value = match ($step) {
            'connect' => ($clients[$name] = eval("$block return \$client;"))->ping(),
            'auth' => $client->auth($password),
            'select' => $client->select(1),
            'set', 'queue' => $client->set($key, 'value'),
            'lock' => $client->set($key, 'stolen', $predis ? 'NX' : ['nx']),
            'pop' => $client->blpop([$key], 0),
            'subscribe' => $predis ? $client->subscribe($key) : $client->subscribe([$key], fn () => null),
            'get', 'watch' => $client->$step($key),
            'unwatch', 'multi', 'exec', 'discard' => $client->$step(),
        };
        // phpredis reports some errors only by returning false.
        $failed = $value === false && !in_array($step, ['get', 'lock', 'exec']);
        $result = $failed ? ['error' => 'false'] : ['value' => is_string($value) ? $value : (bool) $value];
    } catch (RedisException | Predis\PredisException $error) {
        $result = ['error' => $error->getMessage()];
    }
    echo json_encode($result), "\n";
}
