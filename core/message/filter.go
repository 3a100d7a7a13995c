package message

import "hash/crc32"

// HeaderFilterValue is the header by which a consumer can filter a stream.
const HeaderFilterValue = "x-stream-filter-value"

// FilterKey is the hash of a filter value. Nodes send keys to each other, so a change of the hash would make filters lose
// messages during an upgrade.
type FilterKey uint32

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// FilterKeyOf returns the key of a filter value.
func FilterKeyOf(value []byte) FilterKey { return FilterKey(crc32.Checksum(value, castagnoli)) }

// FilterKey returns the key of the record's filter value. A record without a text there has the key of the empty text.
func (r *Record) FilterKey() FilterKey {
	switch value := Header(r.Properties, HeaderFilterValue); {
	case value == nil:
		return FilterKeyOf(nil)
	case value[0] == 'S': // the usual case needs no allocation
		return FilterKeyOf(value[5:])
	default:
		text, _ := Value(value).(string)
		return FilterKeyOf([]byte(text))
	}
}
