package effect

// Code classifies a refusal. Each protocol has one table from Code to its own reply code or
// condition.
type Code uint8

// The codes, named after AMQP 0-9-1's where it has one.
const (
	CodeOK Code = iota
	CodeContentTooLarge
	CodeNoRoute
	CodeAccessRefused
	CodeNotFound
	CodeResourceLocked
	CodePreconditionFailed
	// The codes from here on are connection errors: they close the connection, not only the channel.
	CodeConnectionForced
	CodeInvalidPath
	CodeFrameError
	CodeSyntaxError
	CodeCommandInvalid
	CodeChannelError
	CodeUnexpectedFrame
	CodeResourceError
	CodeNotAllowed
	CodeNotImplemented
	CodeInternalError
)

// Hard reports whether a refusal with this code ends the connection rather than the channel.
func (c Code) Hard() bool { return c >= CodeConnectionForced }
