http:
  routers:
    shop:
      rule: Host(`shop.example.com`)
      service: shop
  services:
    shop:
      loadBalancer:
        servers:
        - url: http://shop:8080
