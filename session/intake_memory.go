package session

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
)

const (
	// bindingCopies is how often the state keeps a binding's key and arguments, for its row and indexes.
	bindingCopies = 5
	// elementBytes is the assumed memory of a decoded element of a table or array, without its text.
	elementBytes = 48
	// selectorFactor is the assumed memory of a compiled selector, for each byte of its text.
	selectorFactor = 20
)

// contentMemory estimates the memory that the state needs for a command's texts and arguments.
func contentMemory(cmd entry.Addressed, arguments []byte) int {
	bytes := len(arguments)
	switch x := cmd.(type) {
	case *entry.QueueBind:
		bytes = bindingCopies * (bytes + len(x.Key))
	case *entry.ExchangeBind:
		bytes = bindingCopies * (bytes + len(x.Key))
	case *entry.Subscribe:
		bytes += len(x.Name) + bindingCopies*len(x.Key)
	}
	table, _ := message.ParseTable(arguments) // the state machine refuses a malformed table
	for _, name := range []string{selector.Argument, selector.ErlangArgument} {
		value, _ := table.Get(name)
		text, _ := value.(string)
		bytes += selectorFactor * len(text)
	}
	return bytes + elementBytes*elements(table)
}

// elements counts the values within a table or array, at any depth.
func elements(value any) (n int) {
	switch x := value.(type) {
	case message.Table:
		for _, f := range x {
			n += 1 + elements(f.Value)
		}
	case []any:
		for _, v := range x {
			n += 1 + elements(v)
		}
	}
	return n
}
