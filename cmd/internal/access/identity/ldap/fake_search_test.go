package ldap

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"
)

// fields maps the single-valued attributes of an LDAP entry to their values.
type fields map[string]string

// attributes maps the lower-case name of each attribute of an LDAP entry to its values.
type attributes map[string][]string

// tree returns all entries by DN. Each has the attribute that its DN begins with. The caller holds
// w.mu.
func (w *world) tree() map[string]attributes {
	tree := map[string]attributes{}
	names := slices.Collect(maps.Keys(w.passwords))
	names = slices.AppendSeq(names, maps.Keys(w.groups))
	names = slices.AppendSeq(names, maps.Keys(w.entries))
	for _, dn := range names {
		tree[dn] = attributes{"objectclass": {"top"}, "member": w.groups[dn]}
		if name, _, ok := strings.Cut(dn, "="); ok && len(valuesOf(dn)) > 0 {
			tree[dn][name] = valuesOf(dn)[:1]
		}
		for name, value := range w.entries[dn] {
			tree[dn][strings.ToLower(name)] = []string{value}
		}
	}
	return tree
}

func (a attributes) match(filter *ber.Packet) bool {
	switch filter.Tag {
	case goldap.FilterAnd:
		return !slices.ContainsFunc(filter.Children, func(f *ber.Packet) bool { return !a.match(f) })
	case goldap.FilterOr:
		return slices.ContainsFunc(filter.Children, a.match)
	case goldap.FilterNot:
		return !a.match(filter.Children[0])
	case goldap.FilterPresent:
		return len(a[strings.ToLower(text(filter))]) > 0
	}
	values := a[strings.ToLower(text(filter.Children[0]))]
	want := text(filter.Children[1])
	return slices.ContainsFunc(values, func(value string) bool { return strings.EqualFold(value, want) })
}

// search answers a search. Like Samba it ignores the request's size limit.
func (w *world) search(c net.Conn, id int64, message *ber.Packet) {
	var tree map[string]attributes
	var size int
	w.with(func() { tree, size = w.tree(), w.pageSize })
	request := message.Children[1]
	base, _ := normalize(text(request.Children[0]))
	var found []string
	exists := false
	for _, dn := range slices.Sorted(maps.Keys(tree)) {
		at, _ := normalize(dn)
		exists = exists || at == base
		below := request.Children[1].Value != int64(goldap.ScopeBaseObject) && strings.HasSuffix(at, ","+base)
		if (at == base || below) && tree[dn].match(request.Children[6]) {
			found = append(found, dn)
		}
	}
	if !exists {
		reply(c, id, request, goldap.LDAPResultNoSuchObject, "")
		return
	}
	found, done := page(id, message, found, size)
	for _, dn := range found {
		send(c, id, goldap.ApplicationSearchResultEntry, octets(dn), tree[dn].encode(request.Children[7].Children))
	}
	_, _ = c.Write(done.Bytes())
}

// page returns the entries for one answer, and the message that ends it. Like Active Directory, it
// fails a longer search that asks for no pages.
func page(id int64, message *ber.Packet, found []string, size int) ([]string, *ber.Packet) {
	done := messageOf(id, goldap.ApplicationSearchResultDone, result(0, "")...)
	if size == 0 || len(found) <= size {
		return found, done
	}
	if len(message.Children) < 3 {
		return found[:size], messageOf(id, goldap.ApplicationSearchResultDone, result(goldap.LDAPResultSizeLimitExceeded, "")...)
	}
	control, _ := goldap.DecodeControl(message.Children[2].Children[0])
	paging := control.(*goldap.ControlPaging)
	from, _ := strconv.Atoi(string(paging.Cookie))
	to := min(from+size, len(found))
	paging.Cookie = nil
	if to < len(found) {
		paging.Cookie = []byte(strconv.Itoa(to))
	}
	controls := ber.Encode(ber.ClassContext, ber.TypeConstructed, 0, nil, "")
	controls.AppendChild(paging.Encode())
	done.AppendChild(controls)
	return found[from:to], done
}

func (a attributes) encode(names []*ber.Packet) *ber.Packet {
	list := ber.NewSequence("")
	for _, name := range names {
		attribute := ber.NewSequence("")
		values := ber.Encode(ber.ClassUniversal, ber.TypeConstructed, ber.TagSet, nil, "")
		for _, value := range a[strings.ToLower(text(name))] {
			values.AppendChild(octets(value))
		}
		attribute.AppendChild(octets(text(name)))
		attribute.AppendChild(values)
		if len(values.Children) > 0 {
			list.AppendChild(attribute)
		}
	}
	return list
}
