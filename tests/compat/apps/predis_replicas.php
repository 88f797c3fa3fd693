<?php
// Predis with Sentinel and its default settings. It reads from a replica, and checks its role.
require 'Predis/autoload.php';

function connect()
{
    $sentinels = explode(';', str_replace('sentinel://', 'tcp://', getenv('REDIS_URL')));
    if (count($sentinels) == 1) {
        return new Predis\Client($sentinels[0]);
    }
    return new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster']);
}

function check($value, $expected)
{
    if ($value !== $expected) {
        throw new Exception("read '$value' instead of '$expected'");
    }
}

// The reader never writes, because Predis would then stay with the master.
$reader = connect();
$writer = connect();
$writer->set('key', 'before');
check($reader->get('key'), 'before');
echo "lose the leader\n";
fgets(STDIN);
$begin = microtime(true);
if (strpos(getenv('REDIS_URL'), 'sentinel://') === false && !getenv('EXACTLY_ONCE')) {
    // With one address Predis leaves it to the application to connect again.
    $reader = connect();
    $writer = connect();
}
$writer->set('key', 'after');
check($reader->get('key'), 'after');
printf("longest pause of calls: %.2f s\n", microtime(true) - $begin);
