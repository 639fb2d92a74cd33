package cli

import (
	"bytes"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// DurationFlag defines a duration flag with a minimum value.
func DurationFlag(fs *flag.FlagSet, to *time.Duration, name, usage string, minValue time.Duration) {
	fs.Func(name, usage, func(s string) error {
		d, err := time.ParseDuration(s)
		if err != nil || d < minValue {
			return fmt.Errorf("value must be a duration of at least %v, such as 5s", minValue)
		}
		*to = d
		return nil
	})
}

// CountFlag defines an integer flag with a minimum value.
func CountFlag(fs *flag.FlagSet, to *int, name, usage string, minValue int) {
	fs.Func(name, usage, func(s string) error {
		n, err := strconv.Atoi(s)
		if err != nil || n < minValue {
			return fmt.Errorf("value must be an integer of at least %d", minValue)
		}
		*to = n
		return nil
	})
}

func bytesFlag(fs *flag.FlagSet, to *int64, name, usage string) {
	fs.Func(name, usage, func(s string) error {
		n, err := parseBytes(s)
		if err != nil {
			return err
		}
		*to = n
		return nil
	})
}

// sizePattern matches a size in upper case: its number, its fraction, and the first letter of its unit.
var sizePattern = regexp.MustCompile(`^\+?(\d+)(\.\d+)? ?(?:([KMGT])I?)?B?$`)

// parseBytes reads a size such as 256MB, 1.5g or 512Mi. Units are powers of 1024.
func parseBytes(s string) (int64, error) {
	m := sizePattern.FindStringSubmatch(strings.ToUpper(s))
	if m == nil {
		return 0, errors.New("size must be a number of bytes with an optional unit (KB, MB, GB or TB), such as 256MB or 1.5GB")
	}
	unit := int64(1)
	if m[3] != "" {
		unit <<= 10 * (1 + strings.Index("KMGT", m[3]))
	}
	whole, err := strconv.ParseInt(m[1], 10, 64)
	if err != nil || whole > math.MaxInt64/unit {
		return 0, errors.New("it is too large")
	}
	fraction, _ := strconv.ParseFloat("0"+m[2], 64)
	if n := whole*unit + min(int64(fraction*float64(unit)), unit-1); n > 0 {
		return n, nil
	}
	return 0, errors.New("size must be more than 0; omit the flag for its default")
}

// ReadToken returns the secret in a file, without surrounding white space.
func ReadToken(path string) (string, error) {
	token, err := os.ReadFile(path)
	if token = bytes.TrimSpace(token); err == nil && len(token) == 0 {
		err = errors.New("the file is empty")
	}
	return string(token), err
}

// ReadCACertificates returns the CA certificates in a PEM file.
func ReadCACertificates(path string) (*x509.CertPool, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", path)
	}
	return pool, nil
}
