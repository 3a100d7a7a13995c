package message

// TypeName returns RabbitMQ's name for the type of a table's value.
func TypeName(value any) string {
	switch value.(type) {
	case bool:
		return "bool"
	case int8:
		return "byte"
	case uint8:
		return "unsignedbyte"
	case int16:
		return "short"
	case uint16:
		return "unsignedshort"
	case int32:
		return "signedint"
	case uint32:
		return "unsignedint"
	case int64, uint64:
		return "long"
	case float32:
		return "float"
	case float64:
		return "double"
	case Decimal:
		return "decimal"
	case string:
		return "longstr"
	case Timestamp:
		return "timestamp"
	case []byte:
		return "binary"
	case []any:
		return "array"
	case Table:
		return "table"
	}
	return "void"
}
