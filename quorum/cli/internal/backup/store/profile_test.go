package store

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestKeysOfAProfileGoOnlyToItsEndpoint(t *testing.T) {
	const keys = "aws_access_key_id = id\naws_secret_access_key = s\n"
	const own = "endpoint_url = http://127.0.0.1:9001\n"
	const other = "http://127.0.0.1:9002"
	type env = map[string]string
	for name, test := range map[string]struct {
		config, credentials string // the latter follows the keys
		env                 env
		flag                string
		host, refusal       string
	}{
		"in the config file":      {config: "[profile ops]\n" + own, host: "127.0.0.1:9001"},
		"in the credentials file": {credentials: own, host: "127.0.0.1:9001"},
		"of the default profile":  {config: "[default]\n" + own, env: env{"AWS_PROFILE": ""}, host: "127.0.0.1:9001"},
		"written on Windows":      {config: "\ufeff[profile ops]\r\nendpoint_url=http://127.0.0.1:9001/\r\n", host: "127.0.0.1:9001"},
		"nested in the profile":   {config: "[profile ops]\ns3 =\n  " + own, host: "127.0.0.1:9001"},
		"in a services section": {
			config: "[profile ops]\nservices = mine\nendpoint_url = " + other + "\n[services mine]\ns3 =\n  " + own + "sts =\n  endpoint_url = " + other,
			host:   "127.0.0.1:9001",
		},
		"repeated by the flag":     {credentials: own, flag: "http://127.0.0.1:9001/", host: "127.0.0.1:9001"},
		"of another profile":       {config: "[default]\n" + own, flag: other, host: "127.0.0.1:9002"},
		"with other keys":          {credentials: own, env: env{accessKeyID: "a", secretAccessKey: "b"}, flag: other, host: "127.0.0.1:9002"},
		"against the flag":         {credentials: own, flag: other, refusal: "are for http://127.0.0.1:9001"},
		"against the environment":  {credentials: own, env: env{"AWS_ENDPOINT_URL": other}, refusal: "are for http://127.0.0.1:9001"},
		"without a scheme":         {credentials: "endpoint_url = 127.0.0.1:9001\n", refusal: "endpoint_url of AWS profile"},
		"in a file with a mistake": {config: "[profile ops\n" + own, refusal: "config is not a valid INI file"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			config, credentials := filepath.Join(dir, "config"), filepath.Join(dir, "credentials")
			must(t, os.WriteFile(config, []byte(test.config), 0o600))
			must(t, os.WriteFile(credentials, []byte("[default]\n"+keys+"[ops]\n"+keys+test.credentials), 0o600))
			defaults := env{"AWS_CONFIG_FILE": config, "AWS_SHARED_CREDENTIALS_FILE": credentials, "AWS_PROFILE": "ops"}
			opened, err := Open("s3://backups", Options{
				FS: vfs.OS, Endpoint: test.flag,
				Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no network") },
				LookupEnv: func(name string) (string, bool) {
					value, set := test.env[name]
					if !set {
						value, set = defaults[name]
					}
					return value, set
				},
			})
			if test.refusal != "" {
				wantError(t, err, test.refusal)
				return
			}
			must(t, err)
			if got := opened.(*s3).current.Load().client.EndpointURL().Host; got != test.host {
				t.Errorf("requests go to %s, want %s", got, test.host)
			}
		})
	}
}
