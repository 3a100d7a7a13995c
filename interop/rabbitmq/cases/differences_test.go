package cases

// difference is an accepted difference between the replies of RabbitMQ 4.2.5 and Understudy, with
// its reason.
type difference struct{ ours, rabbitmq, reason string }

// differences holds all accepted differences, by the key that a test passes to differs. Each reply
// is the prefix of a formatted frame, or a value that the test computes.
var differences = map[string]difference{
	"stream offset of a wrong type": {
		ours:     "channel.close 406 PRECONDITION_FAILED - invalid arg 'x-stream-offset'",
		rabbitmq: "connection.close 541 INTERNAL_ERROR",
		reason:   "the channel of RabbitMQ crashes",
	},
	"bad x-match value": {
		ours:     `406 PRECONDITION_FAILED - invalid x-match field value "foo"; expected all, any, all-with-x, or any-with-x`,
		rabbitmq: `406 PRECONDITION_FAILED - Invalid x-match field value <<"foo">>; expected`,
		reason:   "the value stands as text, not as an Erlang term",
	},
	"bad x-match type": {
		ours:     "406 PRECONDITION_FAILED - invalid x-match field type",
		rabbitmq: "406 PRECONDITION_FAILED - Invalid x-match field type",
		reason:   "as for the value",
	},
	"name that is not UTF-8": {
		ours:     "channel.close 406 PRECONDITION_FAILED - invalid queue name",
		rabbitmq: "connection.close 501 FRAME_ERROR - Malformed UTF-8 in shortstr",
		reason:   "listings, logs and the HTTP API show names, so that such a one is refused; the frame is well formed and the connection need not end",
	},
	"passive declare without any permission": {
		ours:     "channel.close 403 ACCESS_REFUSED - configure access to queue ",
		rabbitmq: "queue.declare-ok",
		reason:   "who may do nothing with a queue does not learn how many messages are in it; RabbitMQ asks for a permission from 4.2.6 on",
	},
	"CC of a dead letter": {
		ours:     "<nil>",
		rabbitmq: "[foo]",
		reason:   "the dead letter is not routed by its CC, so it does not show one",
	},
	"smallest frame_max": {
		ours:     "4096",
		rabbitmq: "8192",
		reason:   "the specification's minimum, which older clients ask for",
	},
	"reply to an unknown header": {
		ours:     "AMQP\x00\x00\x09\x01",
		rabbitmq: "AMQP\x03\x01\x00\x00",
		reason:   "either names a protocol that the broker speaks",
	},
	"count of a republished dead letter": {
		ours:     "2",
		rabbitmq: "1",
		reason:   "retry loops rely on the count, which RabbitMQ continued until 3.13",
	},
	"frame_max of 100": {
		ours:     "connection.close 530 NOT_ALLOWED - negotiated frame_max = 100 is lower than the minimum allowed value (4096)",
		rabbitmq: "end",
		reason:   "the client is told why; RabbitMQ cuts the connection and writes a line in its log",
	},
	"types L and U": {
		ours:     "basic.get-ok",
		rabbitmq: "connection.close 541 INTERNAL_ERROR",
		reason:   "the specification has both types, and headers that nothing need read pass as they are",
	},
	"more channels than proposed": {
		ours:     "connection.close 530 NOT_ALLOWED - negotiated channel_max = 2048 is higher than the maximum allowed value (2047)",
		rabbitmq: "end",
		reason:   "the client is told why",
	},
	"no limits": {
		ours:     "connection.open-ok",
		rabbitmq: "end",
		reason:   "0 says that the client has no limit of its own, and the server's holds; RabbitMQ refuses 0 where it has a limit itself",
	},
	"what counts as a failed delivery": {
		ours:     "<nil> 1 1 2",
		rabbitmq: "<nil> 1 2 3",
		reason:   "a nack asks for another try and blames nobody, as in RabbitMQ 4.3; 4.2 counts it",
	},
	"other queues of a refused message": {
		ours:     "1 3",
		rabbitmq: "1 2 3",
		reason:   "a publish reaches all its queues or, refused, none: a publisher that sends it again doubles nothing",
	},
	"what a full priority queue drops": {
		ours:     "4/4 4/9 4/14 3/3 3/8 3/13 2/2 2/7 2/12 1/11",
		rabbitmq: "3/13 2/2 2/7 2/12 1/1 1/6 1/11 0/0 0/5 0/10",
		reason:   "the oldest of the lowest priority goes; RabbitMQ drops from the head, where the highest is",
	},
}
