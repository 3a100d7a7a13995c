// Package websocket carries a byte stream in WebSocket messages (RFC 6455), for AMQP, MQTT and STOMP.
//
// It uses the handshake and the frame headers of github.com/gobwas/ws. The connection types of
// WebSocket libraries fail permanently after a read deadline, with which package endpoint wakes its
// reader.
//
// Guarantees: the handshake's size is limited. No message is buffered, so its announced size costs
// no memory. A read that has passed its deadline can be repeated, and loses nothing. A page from an
// origin that is not allowed is refused. Cookies and Authorization headers are ignored. An invalid
// frame, or invalid UTF-8 in a text message, fails the connection.
//
// Not guaranteed: compression, or that the valid start of an invalid message is withheld.
//
// Concurrency: one goroutine reads a Conn; its other methods are safe from any goroutine.
package websocket
