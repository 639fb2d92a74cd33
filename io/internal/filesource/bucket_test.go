package filesource

import "testing"

func TestAzureIsListedByAPrefixThatItsDriverDoesNotEscape(t *testing.T) {
	for _, c := range []struct{ root, prefix, want string }{
		{"azblob://c/", "hour=10%3A00/", "hour=10"},
		{"azblob://c/", "logs/a.csv", "logs/a.csv"},
		{"s3://c/", "hour=10%3A00/", "hour=10%3A00/"},
	} {
		if got := (&bucketStore{root: c.root}).listablePrefix(c.prefix); got != c.want {
			t.Errorf("%s%s is listed by %q, want %q", c.root, c.prefix, got, c.want)
		}
	}
}
