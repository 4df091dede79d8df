"""The settings and the output of client.py and audit.py, whose second argument lists the servers."""
import os
import ssl
import sys
from typing import Any

servers = sys.argv[2]
rdkafka: dict[str, Any] = {"bootstrap.servers": servers}  # settings of librdkafka
pure: dict[str, Any] = {"bootstrap_servers": servers.split(",")}  # settings of the two pure-Python clients
for setting in os.getenv("CLIENT_SETTINGS", "").split():
    name, number = setting.split("=")
    rdkafka[name] = pure[name] = int(number)
if user := os.getenv("LOGIN_USER"):
    password, authority = os.environ["LOGIN_PASSWORD"], os.environ["LOGIN_CA"]
    context = ssl.create_default_context(cafile=authority)
    context.minimum_version = context.maximum_version = ssl.TLSVersion[os.environ["LOGIN_TLS"].replace(".", "_")]
    rdkafka |= {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512", "ssl.ca.location": authority}
    rdkafka |= {"sasl.username": user, "sasl.password": password}
    pure |= {"security_protocol": "SASL_SSL", "sasl_mechanism": "SCRAM-SHA-512", "ssl_context": context}
    pure |= {"sasl_plain_username": user, "sasl_plain_password": password}


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)) + "\n").encode())
