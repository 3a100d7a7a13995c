package manual

import "testing"

func TestASettingsFileIsEditedAsTheBlockSays(t *testing.T) {
	const file = "cluster: old\ncluster-name: a\n"
	for block, want := range map[string]string{
		"# add to FILE\ncluster: new\n":          "cluster: old\ncluster-name: a\ncluster: new\n",
		"# set in FILE\ncluster: new\njoin: b\n": "cluster-name: a\ncluster: new\njoin: b\n",
		"# FILE\ncluster: new\n":                 "cluster: new\n",
	} {
		if got := edited(file, block); got != want {
			t.Errorf("%q gives %q, want %q", block, got, want)
		}
	}
}
