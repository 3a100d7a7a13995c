package ticket

import "testing"

func TestATicketMatchesOnlyTheStubOfItsSecret(t *testing.T) {
	own, ok := Parse(Ticket{Vhost: "/", User: "u", Session: "s", Secret: "right"}.Encode())
	if stub, matches := own.Match(NewStub("right", "", "ldap", []byte("{}"))); !ok || !matches || stub.Backend != "ldap" {
		t.Errorf("%+v does not match %+v", own, stub)
	}
	for _, stored := range []string{
		"", "{}", NewStub("right", Link, "", nil),
		NewStub("wrong", "", "", nil), NewStub("right", "", "ldap", make([]byte, stubBytes)),
	} {
		if _, matches := own.Match(stored); matches {
			t.Errorf("the ticket matches %q", stored)
		}
	}
	for _, text := range []string{"", "{}", `{"secret":1}`} {
		if _, ok := Parse(text); ok {
			t.Errorf("%q is a ticket", text)
		}
	}
}
