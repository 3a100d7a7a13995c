package largeimport

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// requestBytes is the size of the largest file that is sent in one request.
const requestBytes = 24 << 20

// Needed reports whether a file is too large for one request.
func Needed(text []byte) bool { return len(text) > requestBytes }

// Import is the import of one file.
type Import struct {
	Vhost     string // receives all entries; "" for a cluster's definitions
	Skip, Dry bool   // leave out invalid entries; only check the file
	PartBytes int    // 0 for the default
	// Post sends a part to the cluster, and returns the response. activity describes the progress.
	Post func(activity string, text []byte, dry bool) ([]byte, error)
}

// Run imports a file, and returns its changes.
func (x Import) Run(text []byte) (api.ImportPreview, error) {
	sum := summary{ImportPreview: api.ImportPreview{Made: []api.Defined{}, Changed: []api.Defined{}}, skipped: map[string]bool{}}
	file, err := definitions.Read(x.Vhost, definitions.Source{Text: text})
	if err != nil {
		return api.ImportPreview{}, err
	}
	parts, unreadable := file.Split(cmp.Or(x.PartBytes, requestBytes/2))
	if len(unreadable) > 0 && !x.Skip {
		return api.ImportPreview{}, unreadable
	}
	sum.LeftOut = append([]string{}, unreadable...)
	for i := range parts {
		preview, err := x.post(fmt.Sprintf("checking part %d of %d", i+1, len(parts)), &parts[i], true)
		if err != nil {
			return api.ImportPreview{}, err
		}
		sum.add(&parts[i], preview)
	}
	for i := 0; i < len(parts) && !x.Dry; i++ {
		result, err := x.post(fmt.Sprintf("importing part %d of %d", i+1, len(parts)), &parts[i], false)
		if err != nil {
			return api.ImportPreview{}, fmt.Errorf("%d of %d parts are imported; correct the cause, and import the file again: %w",
				i, len(parts), err)
		}
		sum.skip(&parts[i], result.LeftOut)
	}
	return sum.ImportPreview, nil
}

// post sends a part. The result of a real import has only LeftOut.
func (x Import) post(activity string, part *definitions.Part, dry bool) (result api.ImportPreview, err error) {
	response, err := x.Post(activity, part.Text, dry)
	if err != nil {
		return result, errors.New(part.Locate(err.Error()))
	}
	if len(response) > 0 {
		err = json.Unmarshal(response, &result)
	}
	return result, err
}

// summary adds up the parts' changes, and counts a repeated entry once.
type summary struct {
	api.ImportPreview
	skipped map[string]bool
}

func (s *summary) add(part *definitions.Part, p api.ImportPreview) {
	unchanged := len(part.Repeated)
	repeated := func(x api.Defined) bool {
		if part.Repeated[x] {
			unchanged--
		}
		return part.Repeated[x]
	}
	s.Made = append(s.Made, slices.DeleteFunc(p.Made, repeated)...)
	s.Changed = append(s.Changed, slices.DeleteFunc(p.Changed, repeated)...)
	s.Left += max(p.Left-max(unchanged, 0), 0)
	s.skip(part, p.LeftOut)
}

func (s *summary) skip(part *definitions.Part, faults []string) {
	for _, fault := range faults {
		if fault = part.Locate(fault); !s.skipped[fault] {
			s.skipped[fault] = true
			s.LeftOut = append(s.LeftOut, fault)
		}
	}
}
