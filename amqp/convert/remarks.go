package convert

import (
	"reflect"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// arrayPrefix marks an extra table field: the field arrayPrefix+K holds the AMQP 1.0 encoding of
// the array in field K. It is needed because an AMQP 0-9-1 table cannot tell an array from a list.
const arrayPrefix = "x-amqp-1.0-array:"

// Remarks converts the annotations of an AMQP 1.0 modified outcome to a field table. A table cannot
// tell arrays from lists, so each array is also stored in its AMQP 1.0 encoding, in at most room
// bytes altogether. Arrays that do not fit are later delivered as lists.
func Remarks(m amqp10.Map, room int) message.Table {
	t := Table(m)
	for _, p := range m {
		key, _ := amqp10.Text(p.Key)
		if array, ok := p.Value.(amqp10.Array); ok && len(arrayPrefix+key) <= shortMax {
			f := message.Field{Key: arrayPrefix + key, Value: amqp10.Append(nil, array)}
			room -= len(message.AppendTable(nil, message.Table{f}))
			if room >= 0 {
				t = append(t, f)
			}
		}
	}
	return t
}

// withArrays restores the AMQP 1.0 arrays in a consumer's annotations from the encoded copies that
// Remarks stored, unless a later modified outcome changed their values.
func withArrays(own amqp10.Map) amqp10.Map {
	var arrays map[string]amqp10.Array
	own = slices.DeleteFunc(own, func(p amqp10.Pair) bool {
		text, _ := amqp10.Text(p.Key)
		key, copied := strings.CutPrefix(text, arrayPrefix)
		if !copied {
			return false
		}
		encoded, _ := p.Value.(amqp10.Binary)
		value, _ := amqp10.Parse(encoded)
		array, ok := value.(amqp10.Array)
		if arrays == nil {
			arrays = map[string]amqp10.Array{}
		}
		if ok {
			arrays[key] = array
		}
		return ok
	})
	for i := 0; i < len(own) && arrays != nil; i++ {
		key, _ := amqp10.Text(own[i].Key)
		list, isList := own[i].Value.(amqp10.List)
		if array, ok := arrays[key]; ok && isList && reflect.DeepEqual(list091(array), list091(list)) {
			own[i].Value = array
		}
	}
	return own
}
