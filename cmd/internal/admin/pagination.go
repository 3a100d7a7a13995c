package admin

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
)

// Sizes of a page, as RabbitMQ has them.
const (
	pageSizeDefault = 100
	pageSizeMax     = 500
)

// filterBytesMax limits the length of a filter.
const filterBytesMax = 1000

// rowsOf lazily builds the row for each key, and yields it with the key's index. It skips keys
// whose objects no longer exist.
type rowsOf[K, T any] func(keys []K) iter.Seq2[int, T]

// picker returns the first limit keys whose names match, in the query's order, with the numbers of
// matching and of all keys.
type picker[K any] func(match func(name string) bool, limit int) (keys []K, matching, all int)

// list writes rows as the query specifies: filtered by name and paginated (page, page_size, name,
// use_regex), sorted (sort, sort_reverse) and with selected fields (columns). Without page, the
// response is a bare list. If known is given, the parameter search matches a row's name or any text
// that those functions return.
func list[T any](w http.ResponseWriter, r *http.Request, rows []T, name func(T) string, known ...func(T) string) {
	itself := func(rows []T) iter.Seq2[int, T] { return slices.All(rows) }
	q := r.URL.Query()
	found := containing(q.Get("search"))
	searched := func(row T) bool {
		return len(known) == 0 || found(name(row)) || slices.ContainsFunc(known, func(text func(T) string) bool { return found(text(row)) })
	}
	listPicked(w, q, func(match func(string) bool, _ int) ([]T, int, int) {
		all := len(rows)
		rows := slices.DeleteFunc(slices.Clone(rows), func(row T) bool { return !match(name(row)) || !searched(row) })
		return sorted(rows, itself, q), len(rows), all
	}, itself)
}

// listPicked writes a filtered, sorted and paginated listing. It builds the rows from keys one at a
// time, so that at most one page of rows is in memory.
func listPicked[K, T any](w http.ResponseWriter, q url.Values, pick picker[K], rows rowsOf[K, T]) {
	if q.Get("page") == "" {
		keys, _, _ := pick(func(string) bool { return true }, math.MaxInt)
		answerRows(w, rows(keys), columnsOf(q))
		return
	}
	filter, err := filterOf(q)
	if err != nil {
		fail(w, http.StatusBadRequest, "invalid_regex", err.Error())
		return
	}
	reach, from, err := pageFor(math.MaxInt32, q) // the total is not known yet, so assume unlimited rows
	if err != nil {
		fail(w, http.StatusBadRequest, "page_out_of_range", err.Error())
		return
	}
	keys, matching, total := pick(filter.Matches, from+reach.ItemCount)
	if err := filter.Err(); err != nil {
		fail(w, http.StatusBadRequest, "invalid_regex", err.Error())
		return
	}
	page, from, err := pageFor(matching, q)
	if err != nil {
		fail(w, http.StatusBadRequest, "page_out_of_range", err.Error())
		return
	}
	keys = keys[min(from, len(keys)):min(from+page.ItemCount, len(keys))] // an object may have been deleted meanwhile
	items := make([]any, 0, len(keys))
	selected := columnsOf(q)
	for _, row := range rows(keys) {
		item, err := chosen(row, selected)
		if err != nil {
			fail(w, http.StatusBadRequest, "bad_request", err.Error())
			return
		}
		items = append(items, item)
	}
	page.TotalCount = total
	page.Items = items
	page.ItemCount = len(items)
	answer(w, http.StatusOK, page)
}

// answerRow writes one object, with only the columns that the query selects.
func answerRow[T any](w http.ResponseWriter, r *http.Request, row T) {
	item, err := chosen(row, columnsOf(r.URL.Query()))
	if err != nil {
		fail(w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	answer(w, http.StatusOK, item)
}

// answerRows streams rows as a JSON list. If a row cannot be encoded, the response ends there as
// invalid JSON.
func answerRows[T any](w http.ResponseWriter, rows iter.Seq2[int, T], selected columns) {
	beginJSON(w)
	out := bufio.NewWriterSize(w, answerBytes)
	var one bytes.Buffer
	encoder := json.NewEncoder(&one)
	ahead := "["
	for _, row := range rows {
		item, err := chosen(row, selected)
		one.Reset()
		if err != nil || encoder.Encode(item) != nil {
			return
		}
		_, _ = out.WriteString(ahead) // out keeps the first error
		if _, err := out.Write(bytes.TrimSuffix(one.Bytes(), []byte("\n"))); err != nil {
			return // the caller is gone
		}
		ahead = ","
	}
	if ahead == "[" {
		_, _ = out.WriteString(ahead)
	}
	_, _ = out.WriteString("]")
	_ = out.Flush()
}

// nameFilter selects the rows of a listing. After an error of Err its selection is incomplete.
type nameFilter interface {
	Matches(name string) bool
	Err() error
}

// plainFilter is a nameFilter that cannot fail.
type plainFilter func(name string) bool

func (f plainFilter) Matches(name string) bool { return f(name) }

func (plainFilter) Err() error { return nil }

// filterOf returns the filter that name and use_regex ask for.
func filterOf(q url.Values) (nameFilter, error) {
	name := q.Get("name")
	switch {
	case name == "":
		return plainFilter(func(string) bool { return true }), nil
	case len(name) > filterBytesMax:
		return nil, fmt.Errorf("name has %d bytes, at most %d are allowed", len(name), filterBytesMax)
	case q.Get("use_regex") == "true":
		return namefilter.New("(?i)" + name) // case-insensitive, as in RabbitMQ
	}
	return plainFilter(containing(name)), nil
}

// containing returns a case-insensitive test for a substring.
func containing(part string) func(string) bool {
	part = strings.ToLower(part)
	return func(s string) bool { return strings.Contains(strings.ToLower(s), part) }
}

// sorted sorts keys by the row field that the parameter sort names, if any. Sorting drops the keys
// that have no row.
func sorted[K, T any](keys []K, rows rowsOf[K, T], q url.Values) []K {
	by := q.Get("sort")
	if by == "" {
		if orderOf(q) < 0 {
			slices.Reverse(keys)
		}
		return keys
	}
	type place struct {
		value any
		key   int
	}
	list := make([]place, 0, len(keys))
	found := members{}
	for i, row := range rows(keys) {
		list = append(list, place{found.read(reflect.ValueOf(row), by), i})
	}
	order := orderOf(q)
	slices.SortStableFunc(list, func(a, b place) int { return order * compare(a.value, b.value) })
	inOrder := make([]K, len(list))
	for i, p := range list {
		inOrder[i] = keys[p.key]
	}
	return inOrder
}

// members caches the indexes of struct fields by type and JSON name.
type members map[reflect.Type]map[string][]int

// read returns the value at a dotted JSON path, with numbers as float64. It uses reflection,
// because encoding 100,000 rows to get one field of each would dominate the request.
func (m members) read(v reflect.Value, path string) any {
	for v.IsValid() && (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface) {
		v = v.Elem()
	}
	if path == "" {
		return plain(v)
	}
	name, rest, _ := strings.Cut(path, ".")
	switch {
	case v.IsValid() && v.Kind() == reflect.Map && v.Type().Key().Kind() == reflect.String:
		return m.read(v.MapIndex(reflect.ValueOf(name).Convert(v.Type().Key())), rest)
	case v.IsValid() && v.Kind() == reflect.Struct:
		if at := m.find(v.Type(), name); at != nil {
			return m.read(v.FieldByIndex(at), rest)
		}
	}
	return nil
}

// find returns the index of the field with a JSON name, or nil.
func (m members) find(t reflect.Type, name string) []int {
	if m[t] == nil {
		m[t] = map[string][]int{}
	}
	at, known := m[t][name]
	if !known {
		for _, f := range reflect.VisibleFields(t) {
			if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); tag == name && f.IsExported() {
				at = f.Index
				break
			}
		}
		m[t][name] = at
	}
	return at
}

func plain(v reflect.Value) any {
	switch {
	case !v.IsValid():
		return nil
	case v.CanInt():
		return float64(v.Int())
	case v.CanUint():
		return float64(v.Uint())
	case v.CanFloat():
		return v.Float()
	}
	return v.Interface()
}

// orderOf is -1 where the query wants a reverse order, else 1.
func orderOf(q url.Values) int {
	if q.Get("sort_reverse") == "true" {
		return -1
	}
	return 1
}

// compare orders numbers numerically and other values as text. Missing values come first.
func compare(a, b any) int {
	if a == nil || b == nil {
		return cmp.Compare(order(a), order(b))
	}
	x, xNumber := a.(float64)
	y, yNumber := b.(float64)
	if xNumber && yNumber {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b))
}

func order(v any) int {
	if v == nil {
		return 0
	}
	return 1
}

// pageFor returns the page that q requests out of a number of rows, and the index of its first row.
func pageFor(rows int, q url.Values) (p api.Page, from int, err error) {
	page, err := strconv.Atoi(q.Get("page"))
	if err != nil || page < 1 {
		return p, 0, fmt.Errorf("page %q must be an integer of 1 or more", q.Get("page"))
	}
	size := pageSizeDefault
	if s := q.Get("page_size"); s != "" {
		if size, err = strconv.Atoi(s); err != nil || size < 1 || size > pageSizeMax {
			return p, 0, fmt.Errorf("page_size %q must be an integer from 1 to %d", s, pageSizeMax)
		}
	}
	count := (rows + size - 1) / size
	if page > rows/size+1 { // as in RabbitMQ, one empty page may follow a full last page
		return p, 0, fmt.Errorf("page %d of %d: page_size %d, %d rows", page, count, size, rows)
	}
	from = (page - 1) * size
	return api.Page{FilteredCount: rows, ItemCount: max(0, min(size, rows-from)), Page: page, PageCount: count, PageSize: size}, from, nil
}
