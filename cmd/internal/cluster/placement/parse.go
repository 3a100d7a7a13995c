package placement

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/core/pattern"
)

const (
	rulesMax        = 64
	ruleZonesMax    = 64
	nameBytesMax    = 63 // as for the value of a Kubernetes label
	patternBytesMax = 1024
)

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// CheckZone returns an error if name cannot be the name of a zone.
func CheckZone(name string) error { return checkName("zone", name) }

// CheckSite returns an error if name cannot be a site's.
func CheckSite(name string) error { return checkName("site", name) }

func checkName(kind, name string) error {
	if len(name) > nameBytesMax || !validName.MatchString(name) {
		return fmt.Errorf("%.70q is not a valid %s name: use up to %d letters, digits, '.', '_' and '-', "+
			"and begin with a letter or digit", name, kind, nameBytesMax)
	}
	return nil
}

// Parse reads the value of the parameter. An error begins with the place of the fault, such as
// "placement.eu.zones[1]".
func Parse(text []byte) (Rules, error) {
	text, err := jsontext.Read(text)
	if err != nil {
		return nil, at(Parameter, err)
	}
	var rules Rules
	groups := 0
	err = eachMember(Parameter, text, `{"default": {"replicas": 3}}`, func(name string, value []byte) error {
		if err := checkName("rule", name); err != nil {
			return at(Parameter, err)
		}
		if len(rules) == rulesMax {
			return fmt.Errorf("%s: more than %d rules", Parameter, rulesMax)
		}
		r, err := parseRule(name, value)
		if err != nil {
			return err
		}
		groups += r.Groups
		if groups > GroupsMax {
			return fmt.Errorf("%s.%s.groups: the rules have more than %d groups in all", Parameter, name, GroupsMax)
		}
		rules = append(rules, r)
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(rules, func(a, b Rule) int { return cmp.Compare(a.Name, b.Name) })
	return rules, nil
}

func at(place string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", place, err)
}

// eachMember visits the members of an object in valid JSON. Unlike json.Unmarshal, it refuses
// duplicate names and does not ignore their case.
func eachMember(place string, text []byte, example string, visit func(string, []byte) error) error {
	d := json.NewDecoder(bytes.NewReader(text))
	if first, err := d.Token(); err != nil || first != json.Delim('{') {
		return fmt.Errorf("%s: must be an object, such as %s", place, example)
	}
	for seen := map[string]bool{}; d.More(); {
		key, err := d.Token()
		if err != nil {
			return at(place, err)
		}
		name, _ := key.(string)
		if seen[name] {
			return fmt.Errorf("%s: %q appears twice", place, name)
		}
		seen[name] = true
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return at(place, err)
		}
		if err := visit(name, value); err != nil {
			return err
		}
	}
	return nil
}

func parseRule(name string, text []byte) (Rule, error) {
	r := Rule{Name: name, Replicas: defaultReplicas, Sync: SyncDisk}
	place := Parameter + "." + name
	if name != DefaultRule {
		r.Groups = 1
	}
	err := eachMember(place, text, `{"replicas": 3}`, func(key string, value []byte) (err error) {
		field := place + "." + key
		switch key {
		case "vhosts":
			return at(field, r.setVhosts(value))
		case "groups":
			if r.Groups, err = strconv.Atoi(string(value)); err != nil || r.Groups < 1 || r.Groups > GroupsMax {
				return fmt.Errorf("%s: must be an integer from 1 to %d, not %.40s", field, GroupsMax, value)
			}
		case "replicas":
			if r.Replicas, err = strconv.Atoi(string(value)); err != nil || !slices.Contains([]int{1, 3, 5}, r.Replicas) {
				return fmt.Errorf("%s: must be 1, 3 or 5, not %.40s", field, value)
			}
			r.replicasStated = true
		case "zones":
			r.Zones, err = parseZones(field, value)
		case "leaders":
			r.Leaders, err = parseZones(field, value)
		case "sync":
			if r.Sync = stringOf(value); r.Sync != SyncDisk && r.Sync != SyncConfirmed && r.Sync != SyncMemory {
				return fmt.Errorf("%s: must be %q, %q or %q, not %.40s", field, SyncDisk, SyncConfirmed, SyncMemory, value)
			}
		default:
			return fmt.Errorf("%s: unknown key %.40q: the keys are vhosts, groups, replicas, zones, leaders and sync", place, key)
		}
		return err
	})
	if err != nil {
		return Rule{}, err
	}
	return r, r.check(place)
}

// stringOf returns the string that a JSON value is, or "" if it is something else.
func stringOf(value []byte) (s string) {
	if json.Unmarshal(value, &s) != nil {
		return ""
	}
	return s
}

func (r *Rule) setVhosts(value []byte) (err error) {
	switch r.Vhosts = stringOf(value); {
	case r.Name == DefaultRule:
		return errors.New("the default rule takes every vhost that matches no other rule: remove the pattern, or rename the rule")
	case r.Vhosts == "":
		return fmt.Errorf(`must be a pattern, such as "^eu-", not %.40s`, value)
	case len(r.Vhosts) > patternBytesMax:
		return fmt.Errorf("the pattern is longer than %d bytes", patternBytesMax)
	}
	r.vhosts, err = pattern.CompileBounded(r.Vhosts)
	return err
}

func parseZones(place string, value []byte) ([]string, error) {
	var items []json.RawMessage
	if json.Unmarshal(value, &items) != nil || len(items) == 0 || len(items) > ruleZonesMax {
		return nil, fmt.Errorf(`%s: must be a list of 1 to %d zones, such as ["a", "b"]; omit it to allow all zones`, place, ruleZonesMax)
	}
	var zones []string
	for i, item := range items {
		zone := stringOf(item)
		err := CheckZone(zone)
		switch {
		case item[0] != '"':
			err = fmt.Errorf("must be a string, not %.40s", item)
		case slices.Contains(zones, zone):
			err = fmt.Errorf("%q appears twice", zone)
		}
		if err != nil {
			return nil, fmt.Errorf("%s[%d]: %w", place, i, err)
		}
		zones = append(zones, zone)
	}
	return zones, nil
}

// check refuses keys that contradict each other.
func (r Rule) check(place string) error {
	if r.Name != DefaultRule && r.vhosts == nil {
		return fmt.Errorf(`%s.vhosts: missing: add a pattern for the rule's vhosts, such as "^%s-"`, place, r.Name)
	}
	if r.Sync == SyncMemory && r.Replicas == 1 {
		return fmt.Errorf("%s.sync: %q needs 3 or 5 replicas, because one node would lose confirmed messages "+
			"whenever its host fails", place, SyncMemory)
	}
	for i, zone := range r.Leaders {
		if len(r.Zones) > 0 && !slices.Contains(r.Zones, zone) {
			return fmt.Errorf("%s.leaders[%d]: %q is not among the rule's zones, so it has no replica that could lead", place, i, zone)
		}
	}
	return nil
}
