package jsontext

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"
	"unicode"
)

// Explain rewords an error of encoding/json without Go's type names, such as "priority must be an
// integer, not a string". It returns other errors unchanged.
func Explain(err error) error {
	var (
		mismatch *json.UnmarshalTypeError
		syntax   *json.SyntaxError
		moment   *time.ParseError
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &mismatch):
		return fmt.Errorf("%s must be %s, not %s", fieldName(mismatch.Field), expected(mismatch.Type), found(mismatch.Value))
	case errors.As(err, &syntax):
		return fmt.Errorf("invalid JSON at byte %d", syntax.Offset)
	case errors.As(err, &moment):
		return fmt.Errorf("%.40q must be a time such as 2027-03-01T11:59:59Z", moment.Value)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the JSON text is incomplete")
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return fmt.Errorf("unknown field %.100s", name)
	}
	return err
}

// fieldName removes the names of embedded Go structs from the decoder's path to a field.
func fieldName(path string) string {
	var parts []string
	for part := range strings.SplitSeq(path, ".") {
		if part != "" && !unicode.IsUpper(rune(part[0])) {
			parts = append(parts, part)
		}
	}
	if len(parts) == 0 {
		return "the value"
	}
	return strings.Join(parts, ".")
}

func expected(t reflect.Type) string {
	switch v := reflect.Zero(t); {
	case v.CanUint():
		return "an integer of 0 or more"
	case v.CanInt():
		return "an integer"
	case v.CanFloat():
		return "a number"
	}
	switch t.Kind() {
	case reflect.Pointer:
		return expected(t.Elem())
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a string"
	case reflect.Slice, reflect.Array:
		return "a list"
	}
	return "an object"
}

func found(value string) string {
	if number, ok := strings.CutPrefix(value, "number "); ok {
		return fmt.Sprintf("%.40s", number)
	}
	switch value {
	case "array":
		return "a list"
	case "object":
		return "an object"
	case "bool":
		return "a boolean"
	}
	return "a " + value
}
