package outage

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"
)

type poolerError string

func (e poolerError) Error() string  { return "FATAL: " + string(e) + " (SQLSTATE 08P01)" }
func (poolerError) SQLState() string { return "08P01" }

func TestErrorsOfPoolersProxiesAndMySQL(t *testing.T) {
	const pgxPrefix = "failed to connect to `user=app database=shop`: "
	for want, list := range map[bool][]error{
		true: {
			poolerError("server login has been failing, try again later (server_login_retry)"),
			poolerError("server login has been failing, cached error: connect failed (server_login_retry)"),
			poolerError("query_wait_timeout"),
			poolerError("no more connections allowed (max_client_conn)"),
			fmt.Errorf(pgxPrefix+"%w", errors.Join(io.EOF, io.ErrUnexpectedEOF)),
			fmt.Errorf(pgxPrefix+"ValidateConnect failed: %w", errors.New("read only connection")),
			errors.New("invalid connection"),
			errors.New("Error 1040: Too many connections"),
			errors.Join(errors.New("rolling back"), errors.New("Error 1053 (08S01): Server shutdown in progress")),
		},
		false: {
			poolerError("SASL authentication failed"),
			poolerError("insufficient data left in message"),
			poolerError(`server login has been failing, cached error: password authentication failed for user "app" (server_login_retry)`),
			fmt.Errorf(pgxPrefix+"%w", errors.New("x509: certificate signed by unknown authority")),
			fmt.Errorf(pgxPrefix+"%w", errors.Join(io.EOF, sqlError("28P01"))),
			fmt.Errorf("decoding a batch: %w", io.ErrUnexpectedEOF),
			errors.New("Error 1045 (28000): Access denied for user 'app'@'localhost'"),
			errors.New("Error 1153 (08S01): Got a packet bigger than 'max_allowed_packet' bytes"),
			errors.New("Error 1062 (23000): Duplicate entry 'Error 1040: invalid connection' for key 'PRIMARY'"),
		},
	} {
		for _, err := range list {
			if Is(fmt.Errorf("committing: %w", err)) != want {
				t.Errorf("Is(%v) = %v", err, !want)
			}
		}
	}
}

func TestAFrozenHTTPSServerIsAnOutage(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	client := http.Client{Transport: &http.Transport{TLSHandshakeTimeout: 10 * time.Millisecond}}
	if _, err := client.Get("https://" + listener.Addr().String()); !Is(err) {
		t.Errorf("%v is not an outage", err)
	}
}
