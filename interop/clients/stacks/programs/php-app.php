<?php
// php-amqplib, which does not reconnect. doc.go describes the output.
require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Channel\AMQPChannel;
use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Exception\AMQPTimeoutException;
use PhpAmqpLib\Message\AMQPMessage;

const JOB_MICROSECONDS = 60000;

function connect(): AMQPChannel
{
    $url = parse_url(getenv('AMQP_URL'));
    $connection = new AMQPStreamConnection($url['host'], $url['port'], $url['user'], $url['pass'], substr($url['path'], 1));
    $channel = $connection->channel();
    $channel->queue_declare('jobs', durable: true, auto_delete: false);
    $channel->queue_declare('calls', durable: true, auto_delete: false);
    return $channel;
}

function publish(AMQPChannel $channel, string $job): string
{
    $channel->basic_publish(new AMQPMessage($job, ['delivery_mode' => AMQPMessage::DELIVERY_MODE_PERSISTENT]), '', 'jobs');
    return "@ok $job";
}

function connectAndPublish(string $job): string
{
    try {
        $channel = connect();
        $connection = $channel->getConnection();
        $result = publish($channel, $job);
        $channel->close();
        $connection->close();
        return $result;
    } catch (Exception $e) {
        return '@failed ' . get_class($e) . ': ' . $e->getMessage();
    }
}

function eachRequest(callable $send): void
{
    while (($line = fgets(STDIN)) !== false) {
        echo $send(trim($line)) . "\n";
    }
}

function runPublisher(AMQPChannel $channel): void
{
    eachRequest(fn (string $job) => publish($channel, $job));
}

function runCaller(AMQPChannel $channel): void
{
    $answered = null;
    [$queue] = $channel->queue_declare('', exclusive: true, auto_delete: false);
    $channel->basic_consume($queue, no_ack: true, callback: function (AMQPMessage $reply) use (&$answered) {
        $answered = $reply->get('correlation_id');
    });
    eachRequest(function (string $number) use ($channel, $queue, &$answered) {
        $channel->basic_publish(new AMQPMessage($number, ['correlation_id' => $number, 'reply_to' => $queue]), '', 'calls');
        try {
            while ($answered !== $number) {
                $channel->wait(timeout: (int) getenv('CALL_SECONDS'));
            }
        } catch (AMQPTimeoutException) {
            return '@timeout';
        }
        return "@ok $number";
    });
}

function onJob(AMQPMessage $job): void
{
    usleep(JOB_MICROSECONDS);
    echo "@done $job->body\n";
    $job->ack();
}

function onCall(AMQPMessage $request): void
{
    $reply = new AMQPMessage($request->body, ['correlation_id' => $request->get('correlation_id')]);
    $request->getChannel()->basic_publish($reply, '', $request->get('reply_to'));
    $request->ack();
}

function consume(AMQPChannel $channel, string $queue, callable $handle): void
{
    $channel->basic_qos(0, 10, false);
    $channel->basic_consume($queue, callback: $handle);
    $channel->consume();
}

match ($argv[1]) {
    'publisher' => getenv('PER_MESSAGE') ? eachRequest('connectAndPublish') : runPublisher(connect()),
    'caller' => runCaller(connect()),
    'worker' => consume(connect(), 'jobs', 'onJob'),
    'server' => consume(connect(), 'calls', 'onCall'),
};
