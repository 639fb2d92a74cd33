package filesource

import (
	"testing"

	"github.com/millrace/millrace/io/internal/logtest"
)

func TestAPrefixThatAzureEscapesIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	for pattern, warning := range map[string]string{
		"azblob://c/hour=10%3A00/*.csv?storage_account=a": "are not found",
		"azblob://c/*/a%3A.csv?storage_account=a":         "",
		"azblob://c/a.csv?storage_account=a":              "",
		"s3://c/hour=10%3A00/*.csv":                       "",
	} {
		(&Files{Pattern: pattern}).warnOfEscapedPrefix(t.Context())
		log.Want(warning)
	}
}
