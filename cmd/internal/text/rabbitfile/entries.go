package rabbitfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Keys for the parts of a configuration that rabbitmq.conf cannot express. A variable's key is its
// name.
const (
	Plugin    = "plugin."           // followed by the name of an enabled plugin
	Erlang    = "erlang."           // followed by an argument or an application of the Erlang runtime
	ShellCode = "rabbitmq-env.conf" // a line of that file that is more than an assignment
)

// Encrypted begins a value that RabbitMQ decrypts at its start.
const Encrypted = "encrypted:"

// Entry is one setting of RabbitMQ.
type Entry struct {
	Key, Value string
	Origin     string // "FILE, line N", or the name of a variable
	Term       bool   // it was an Erlang term, so its key need not exist in rabbitmq.conf
	Quoted     bool   // it was in double quotes, which RabbitMQ would keep
}

// Entries is a configuration, by key.
type Entries map[string]Entry

func (all Entries) put(key, value, origin string) {
	all[key] = Entry{Key: key, Value: value, Origin: origin}
}

// remove deletes a key and the keys below it.
func (all Entries) remove(key string) {
	maps.DeleteFunc(all, func(k string, _ Entry) bool { return k == key || strings.HasPrefix(k, key+".") })
}

// Below returns the entries whose keys have a prefix. Numbered keys come in their numeric order.
func (all Entries) Below(prefix string) []Entry {
	list := slices.DeleteFunc(slices.Collect(maps.Values(all)), func(e Entry) bool { return !strings.HasPrefix(e.Key, prefix) })
	stem := func(e Entry) string { return strings.TrimRight(e.Key, "0123456789") }
	slices.SortFunc(list, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(stem(a), stem(b)), cmp.Compare(len(a.Key), len(b.Key)), cmp.Compare(a.Key, b.Key))
	})
	return list
}

func lineOf(path string, line int) string { return fmt.Sprintf("%s, line %d", path, line) }

// Values returns the value of each key.
func (all Entries) Values() map[string]string {
	values := map[string]string{}
	for key, e := range all {
		values[key] = e.Value
	}
	return values
}
