package listing

// Selection narrows a listing to the rows of one object. The zero value selects all.
//
// A node of 0.7.0 ignores it, and so does a listing to which it does not apply. The caller thus still filters the rows.
type Selection struct {
	Kind    SelectionKind
	Name    string
	Channel uint16 // with OfChannel
}

// SelectionKind says what a Selection names.
type SelectionKind uint8

// The kinds of selection, and the listings that they narrow.
const (
	OfAll        SelectionKind = iota
	OfQueue                    // the queue, its consumers, and the bindings to it
	OfExchange                 // the exchange, and the bindings from it
	ToExchange                 // the bindings to the exchange
	OfConnection               // the connection's channels
	OfChannel                  // the consumers of a channel; Name is its connection
	OfNamed                    // the sessions with the key Name, or with any key if that is ""
	OfUser                     // the sessions with a key whose user is Name
)

// HasSession reports whether the selection includes the session with a connection, a user and a key.
func (s Selection) HasSession(connection, user, key string) bool {
	switch s.Kind {
	case OfConnection, OfChannel:
		return connection == s.Name
	case OfNamed:
		return key != "" && (s.Name == "" || key == s.Name)
	case OfUser:
		return key != "" && user == s.Name
	}
	return true
}
