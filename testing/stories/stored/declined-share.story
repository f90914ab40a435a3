# A declined share leaves no copy, until the partner accepts it again.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
invite site=acme company=bolt
share site=acme device=truck since=ever with=bolt
watch_share site=acme share=truck:bolt
decline_share site=acme share=truck:bolt
read site=acme stream=truck/air
watch_share site=acme share=truck:bolt
