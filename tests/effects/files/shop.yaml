apiVersion: longhaul/v1
services:
  - {name: shop, cpu: 500, memory: 64}
  - {name: cart, cpu: 500, memory: 64}
  - {name: stock, cpu: 500, memory: 64}
calls:
  - {from: shop, to: cart, request: 10, response: 10}
  - {from: shop, to: stock, request: 10, response: 100}
requests:
  buy: {to: shop, then: [{to: cart, requestBytes: 50}, {to: cart, requestBytes: 50}]}
  browse: {to: shop, then: [{to: stock, responseBytes: 9000}]}
