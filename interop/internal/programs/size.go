//go:build !interop

package programs

// takeOverNodes is the number of nodes per cluster in TakeOver: one in `make ci`, and three in
// `make interop`.
const takeOverNodes = 1

// ChannelsInTurn is how many channels each of eight goroutines opens and closes in amqp091-go's own
// tests. The total exceeds a connection's channel_max, and in `make interop` the range of channel
// numbers.
const ChannelsInTurn = 500

// withProxies reports whether the failover programs also run against proxies.
const withProxies = false
