package golden

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var write = flag.Bool("golden", false, "add new samples to the golden files")

// Check fails the test unless file equals now, the current sample of a format. With -golden it adds
// the new lines to the file.
func Check(t testing.TB, file, now string) {
	t.Helper()
	before, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	if line, gone := Missing(string(before), now); gone {
		t.Fatalf("%s: a format has changed, but data directories and other versions still use this form:\n%s\n"+
			"Keep it under its number, and give the new form a new number: see interop/upgrade/DESIGN.md.", file, line)
	}
	if now == string(before) {
		return
	}
	if !*write {
		t.Fatalf("%s lacks this (-args -golden writes it):\n%s", file, first(now, string(before)))
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(now), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// Missing returns the first line of the old text, before, that the new text, now, lacks or has out
// of order.
func Missing(before, now string) (line string, gone bool) {
	left := slices.Collect(strings.Lines(now))
	for line := range strings.Lines(before) {
		at := slices.Index(left, line)
		if at < 0 {
			return line, true
		}
		left = left[at+1:]
	}
	return "", false
}

// first returns the first line of the new text, now, that differs from the same line of the old
// text, before.
func first(now, before string) string {
	old := slices.Collect(strings.Lines(before))
	for i, line := range slices.Collect(strings.Lines(now)) {
		if i >= len(old) || old[i] != line {
			return line
		}
	}
	return ""
}

// Hex formats bytes in hexadecimal. A long run of trailing zeros is given as a count.
func Hex(b []byte) string {
	rest := bytes.TrimRight(b, "\x00")
	if zeros := len(b) - len(rest); zeros > 16 {
		return fmt.Sprintf("%x and %d zeros", rest, zeros)
	}
	return fmt.Sprintf("%x", b)
}

// Fields fills every field of *x with a sample value, and returns it as JSON with one field per
// line. Such formats may only gain fields, which older readers ignore.
func Fields(x any) string {
	fill(reflect.ValueOf(x).Elem())
	b, err := json.MarshalIndent(x, "", "  ")
	if err != nil {
		panic(err)
	}
	text := strings.ReplaceAll(string(b), ",\n", "\n") // without commas, appending a field changes no line
	return text + "\n"
}

func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Struct:
		if at, ok := v.Addr().Interface().(*time.Time); ok {
			*at = time.Unix(300, 0).UTC()
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(v.Field(i))
			}
		}
	case reflect.Slice:
		if raw, ok := v.Addr().Interface().(*json.RawMessage); ok {
			*raw = json.RawMessage(`"anything"`)
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Interface:
		v.Set(reflect.ValueOf("anything"))
	case reflect.String:
		v.SetString("text")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Float64:
		v.SetFloat(0.5)
	case reflect.Int, reflect.Int64:
		v.SetInt(300)
	case reflect.Uint8:
		v.SetUint(3)
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(300)
	default:
		panic("golden: no sample of kind " + v.Kind().String())
	}
}
