package s3_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	gcs "cloud.google.com/go/storage"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob"
	_ "gocloud.dev/blob/azureblob"
	_ "gocloud.dev/blob/gcsblob"
	_ "gocloud.dev/blob/s3blob"
)

// A store contains the settings that are specific to one of the object stores under test.
type store struct {
	scheme string
	port   int
	// options returns the URL options that select the server at address.
	options func(address string) string
	// arguments returns the server's arguments, and writes its configuration to its working directory.
	arguments func(dir string) ([]string, error)
	// createBucket creates the bucket "files".
	createBucket func(ctx context.Context, server string, b *blob.Bucket) error
	// writeError sends an error response in the store's format.
	writeError func(w http.ResponseWriter, status int, code string)
	// throttleStatus and throttleCode are the HTTP status and error code that the cloud service returns when it throttles
	// requests.
	throttleStatus int
	throttleCode   string
}

// The ports are below the ephemeral port range. SeaweedFS uses four consecutive ports starting at weedPort, and four
// gRPC ports that are 2000 higher.
const weedPort, azuritePort, gcsPort = 26330, 26340, 26341

const identities = `{"identities": [
	{"name": "writer", "credentials": [{"accessKey": "writer", "secretKey": "secret"}], "actions": ["Admin", "Read", "List", "Write"]},
	{"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "secret"}], "actions": ["Read", "List"]},
	{"name": "stranger", "credentials": [{"accessKey": "stranger", "secretKey": "secret"}], "actions": ["List"]}
]}`

var seaweedFS = store{
	scheme: "s3", port: weedPort + 3, throttleStatus: http.StatusServiceUnavailable, throttleCode: "SlowDown",
	options: func(address string) string {
		return "?endpoint=http://" + address + "&use_path_style=true&region=us-east-1"
	},
	arguments: func(dir string) ([]string, error) {
		args := []string{
			"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=40", "-volume.minFreeSpace=0",
			"-s3", "-s3.ip.bind=127.0.0.1", "-s3.config=s3.json", "-s3.port.iceberg=0", "-filer.localSocket=" + dir + "/filer.sock", "-s3.localSocket=" + dir + "/s3.sock",
		}
		for i, part := range []string{"master", "volume", "filer", "s3"} {
			for option, port := range map[string]int{"port": weedPort + i, "port.grpc": weedPort + i + 2000} {
				if err := checkPortFree(port); err != nil {
					return nil, err
				}
				args = append(args, fmt.Sprintf("-%s.%s=%d", part, option, port))
			}
		}
		return args, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600)
	},
	createBucket: func(ctx context.Context, weed string, _ *blob.Bucket) error {
		shell := exec.CommandContext(ctx, weed, "shell", fmt.Sprintf("-master=127.0.0.1:%d.%d", weedPort, weedPort+2000))
		shell.Stdin = strings.NewReader("s3.bucket.create -name files\n")
		return shell.Run()
	},
	writeError: writeXMLError,
}

var azurite = store{
	scheme: "azblob", port: azuritePort, throttleStatus: http.StatusServiceUnavailable, throttleCode: "ServerBusy",
	options: func(address string) string { return "?protocol=http&localemu=true&domain=" + address },
	arguments: func(string) ([]string, error) {
		// The SDK may request a newer API version than Azurite lists.
		return []string{"--blobHost", "127.0.0.1", "--blobPort", fmt.Sprint(azuritePort), "--inMemoryPersistence", "--disableTelemetry", "--skipApiVersionCheck", "--silent"}, nil
	},
	createBucket: func(ctx context.Context, _ string, b *blob.Bucket) error {
		var client *container.Client
		b.As(&client)
		_, err := client.Create(ctx, nil)
		return err
	},
	writeError: func(w http.ResponseWriter, status int, code string) {
		w.Header().Set("X-Ms-Error-Code", code)
		writeXMLError(w, status, code)
	},
}

var fakeGCS = store{
	scheme: "gs", port: gcsPort, throttleStatus: http.StatusTooManyRequests, throttleCode: "rateLimitExceeded",
	options: func(string) string { return "" }, // the driver's only endpoint setting is STORAGE_EMULATOR_HOST
	arguments: func(string) ([]string, error) {
		return []string{"-scheme=http", "-host=127.0.0.1", fmt.Sprint("-port=", gcsPort), "-public-host=127.0.0.1", "-backend=memory", "-log-level=error"}, nil
	},
	createBucket: func(ctx context.Context, _ string, b *blob.Bucket) error {
		var client *gcs.Client
		b.As(&client)
		return client.Bucket("files").Create(ctx, "test", nil)
	},
	writeError: func(w http.ResponseWriter, status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": {"code": %d, "message": %q}}`, status, code)
	},
}

func writeXMLError(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected</Message></Error>", code)
}

func (s store) url(address, path string) string { return s.scheme + "://" + path + s.options(address) }

// useTestCredentials prevents all three SDKs from using the user's credentials, metadata services and public endpoints. It
// points them at the local server at address.
func useTestCredentials(dir, address string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		switch prefix, _, _ := strings.Cut(name, "_"); prefix {
		case "AWS", "AZURE", "AZURITE", "GOOGLE", "GCE", "STORAGE", "FAKE":
			os.Unsetenv(name)
		}
	}
	none, key := filepath.Join(dir, "none"), base64.StdEncoding.EncodeToString([]byte("secret"))
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "writer", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": none, "AWS_SHARED_CREDENTIALS_FILE": none, "AWS_ENDPOINT_URL": "http://" + address,
		"AWS_RESPONSE_CHECKSUM_VALIDATION": "when_required", // otherwise the SDK warns on every read that the server sent no checksum

		"AZURE_STORAGE_ACCOUNT": "writer", "AZURE_STORAGE_KEY": key, "AZURITE_ACCOUNTS": "writer:" + key,
		"AZURE_STORAGE_DOMAIN": address, "AZURE_STORAGE_PROTOCOL": "http",

		"STORAGE_EMULATOR_HOST": address, "GCE_METADATA_HOST": address, "GOOGLE_APPLICATION_CREDENTIALS": none,
	} {
		os.Setenv(name, value)
	}
}
