# An inventory of hosts. Put in your own: longhaul reaches them with your ssh, and delays all traffic in the networks of these addresses.
apiVersion: longhaul/v1
testbed: edge
hosts:
  - {name: paris, ssh: paris.example.org, addresses: [192.0.2.1]}
  - {name: oslo, ssh: oslo.example.org, addresses: [192.0.2.2]}
  - {name: dallas, ssh: dallas.example.org, addresses: [192.0.2.3]}
  - {name: tokyo, ssh: tokyo.example.org, addresses: [192.0.2.4]}
