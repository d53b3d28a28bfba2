apiVersion: longhaul/v1
services:
  - {name: web, cpu: 100, memory: 64}
  - {name: cart, cpu: 100, memory: 64}
  - {name: stock, cpu: 100, memory: 64}
  - {name: price, cpu: 100, memory: 64}
requests:
  buy: {to: web, then: [{to: cart}, {together: [{to: stock}, {to: price}]}]}
